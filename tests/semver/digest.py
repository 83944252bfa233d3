"""A digest of a crate's public API, from rustdoc's JSON. Comments, line numbers and internal items do not change it."""
import hashlib
import json
from typing import Any

# A hidden variant or trait method can break users, and so can a private field.
RUSTDOC_FLAGS = ("--document-private-items", "--document-hidden-items")
IGNORED_KEYS = ("id", "crate_id", "span", "docs", "links", "implementations")

Item = dict[str, Any]


def is_public(item: Item) -> bool:
    is_hidden = {"other": "#[doc(hidden)]"} in item["attrs"]
    return item["visibility"] in ("public", "default") and not is_hidden


class PublicApi:
    """Items refer to each other by numbers that change with every edit. This replaces a number with the item's digest."""

    def __init__(self, description: dict[str, Any]) -> None:
        self.root: int = description["root"]
        self.items: dict[int, Item] = {int(number): item for number, item in description["index"].items()}
        self.paths = {int(number): "::".join(entry["path"]) for number, entry in description["paths"].items()}

    def digest(self) -> str:
        return self._digest(self.root, ())

    def _digest(self, number: int, parents: tuple[int, ...]) -> str:
        if number not in self.items or number in parents:
            return self.paths.get(number, "")
        expanded = self._expand(self.items[number], (*parents, number))
        return hashlib.sha256(json.dumps(expanded, sort_keys=True).encode()).hexdigest()

    def _expand(self, value: Any, parents: tuple[int, ...]) -> Any:
        if isinstance(value, list):
            return [self._expand(part, parents) for part in value]
        if not isinstance(value, dict):
            return value

        expanded = {key: self._expand_key(key, part, parents) for key, part in value.items() if key not in IGNORED_KEYS}
        if "path" in value and "id" in value:
            expanded["path"] = self.paths.get(value["id"], value["path"])
        return expanded

    def _expand_key(self, key: str, value: Any, parents: tuple[int, ...]) -> Any:
        match key:
            case "use":
                return [value["name"], self._digest(value["id"], parents)]
            case "items":
                is_trait = "trait" in self.items[parents[-1]]["inner"]
                return sorted(self._digest(number, parents) for number in value if is_trait or self._is_public(number))
            case "impls":
                return sorted(self._digest(number, parents) for number in value if self._is_public_impl(number))
            case "fields":
                return sorted({self._field(number, parents) for number in value})
            case "variants":
                return [self._digest(number, parents) for number in value]
            # A tuple type has types instead of fields.
            case "tuple" if all(isinstance(part, int) for part in value):
                return [self._field(number, parents) for number in value]
            case _:
                return self._expand(value, parents)

    def _field(self, number: int, parents: tuple[int, ...]) -> str:
        is_visible = self.items[number]["visibility"] in ("public", "default")
        return self._digest(number, parents) if is_visible else "private"

    def _is_public(self, number: int) -> bool:
        """An item of another crate counts as public."""
        return number not in self.items or is_public(self.items[number])

    def _is_public_impl(self, number: int) -> bool:
        impl = self.items[number]["inner"]["impl"]
        if impl["trait"] is None:
            return any(self._is_public(member) for member in impl["items"])
        # A blanket implementation follows from the others, and from the traits of every library in the build.
        return impl["blanket_impl"] is None and self._is_public(impl["trait"]["id"])
