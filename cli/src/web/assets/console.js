// Live updates and form conveniences. Every page also works without this script. All markup comes from the server's
// templates, which escape names and records.
"use strict";

const LIVE_INTERVAL_MS = 2000;
const TAIL_INTERVAL_MS = 1000;
const TAIL_RECORDS_MAX = 500;

let paused = false;

// Fetches a page. Throws an error with the message of the server's error page.
async function load(url) {
  let response;
  try {
    response = await fetch(url);
  } catch {
    throw new Error("kq ui is not running");
  }
  const text = await response.text();
  if (!(response.headers.get("content-type") ?? "").startsWith("text/html")) throw new Error(text);
  const page = new DOMParser().parseFromString(text, "text/html");
  if (!response.ok) throw new Error(page.getElementById("failure")?.textContent ?? response.statusText);
  return page;
}

// Repeats `update` while the page is visible. A slow response delays the next request, so requests never pile up.
function poll(intervalMs, update) {
  const banner = document.getElementById("poll-error");
  setTimeout(async () => {
    if (!paused && !document.hidden) {
      try {
        await update();
        banner.hidden = true;
      } catch (error) {
        banner.textContent = `This page is out of date: ${error.message}. Retrying…`;
        banner.hidden = false;
      }
      document.body.classList.toggle("stale", !banner.hidden);
    }
    poll(intervalMs, update);
  }, intervalMs);
}

// Replaces the content of each data-live element, unless the user is selecting text in it.
async function refresh() {
  const page = await load(location.href);
  const selection = getSelection();
  for (const element of document.querySelectorAll("[data-live]")) {
    const fresh = page.getElementById(element.id);
    const isSelected = !selection.isCollapsed && element.contains(selection.anchorNode);
    if (paused || isSelected || !fresh || fresh.innerHTML === element.innerHTML) continue;
    const offsets = [...element.querySelectorAll(".scroll")].map((table) => table.scrollLeft);
    const focused = [...element.querySelectorAll("a")].indexOf(document.activeElement);
    element.replaceChildren(...fresh.childNodes);
    element.querySelectorAll(".scroll").forEach((table, index) => (table.scrollLeft = offsets[index] ?? 0));
    element.querySelectorAll("a")[focused]?.focus({ preventScroll: true });
  }
}

// Replaces the warnings above the first card with those of a newer copy of the page.
function updateWarnings(page) {
  const [shown, fresh] = [document, page].map((root) => [...root.querySelectorAll("main > .alert.warn")]);
  if (shown.length === fresh.length && shown.every((warning, index) => warning.isEqualNode(fresh[index]))) return;
  shown.forEach((warning) => warning.remove());
  document.querySelector("main > .card").before(...fresh);
}

// Prepends the records at the URL in data-tail. The response names the URL of the next ones.
async function tail(list) {
  const page = await load(list.dataset.tail);
  const fresh = page.getElementById(list.id);
  if (paused || !fresh) return;
  updateWarnings(page);
  list.dataset.tail = fresh.dataset.tail ?? list.dataset.tail;
  const records = [...fresh.children].filter((child) => !child.classList.contains("empty"));
  if (records.length > 0) list.querySelector(":scope > .empty")?.remove();
  list.prepend(...records);
  while (list.children.length > TAIL_RECORDS_MAX) list.lastElementChild.remove();
}

const tailed = document.querySelector("[data-tail]");
if (tailed) poll(TAIL_INTERVAL_MS, () => tail(tailed));
if (document.querySelector("[data-live]")) poll(LIVE_INTERVAL_MS, refresh);

for (const button of document.querySelectorAll("[data-pause]")) {
  button.addEventListener("click", () => {
    paused = !paused;
    button.textContent = paused ? "Resume" : "Pause";
  });
}

for (const button of document.querySelectorAll("[data-back]")) {
  button.addEventListener("click", () => history.back());
}

// The server checks the name too.
for (const input of document.querySelectorAll("[data-confirm]")) {
  const button = input.form.querySelector("button.danger");
  const check = () => (button.disabled = input.value !== input.dataset.confirm);
  input.addEventListener("input", check);
  check();
}

// A reload must not repeat the notice of an earlier change.
const address = new URL(location.href);
if (address.searchParams.has("notice")) {
  address.searchParams.delete("notice");
  history.replaceState(null, "", address);
}
