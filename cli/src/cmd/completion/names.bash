# Offers topics, groups and profiles. kq quotes them, and they never pass through compgen, which would expand them.
_kq_names() {
    local names name
    names=$(command kq --complete "${COMP_LINE:0:COMP_POINT}" "$2" 2>/dev/null </dev/null) || return 1
    compopt +o default +o bashdefault 2>/dev/null
    COMPREPLY=()
    while IFS= read -r name; do
        [[ -z $name ]] || COMPREPLY+=("$name")
    done <<<"$names"
}
