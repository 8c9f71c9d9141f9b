// The search dialog of every page. It loads search.js, which is large, only when it is first opened.

(() => {
  const EXCERPT_WORDS = 36;

  function element(tag, properties, ...children) {
    const created = Object.assign(document.createElement(tag), properties);
    created.append(...children);
    return created;
  }

  const input = element("input", {
    type: "search",
    placeholder: "Ask a question, or type a name",
    ariaLabel: "Search",
  });
  const close = element("button", { type: "button", onclick: () => dialog.close() }, "Close");
  const status = element("p", { role: "status" });
  const list = element("ol");
  const dialog = element(
    "dialog",
    { id: "search-box", ariaLabel: "Search" },
    element("header", {}, input, close),
    status,
    list,
  );
  const button = element("button", { id: "open-search", type: "button", title: "Search (/)", onclick: open }, "Search");
  document.body.append(dialog);
  document.querySelector(".right-buttons").append(button);

  // mdBook asks this before it turns the page on an arrow key.
  window.search = { hasFocus: () => dialog.open };

  let script;
  function open() {
    dialog.showModal();
    input.select();
    if (script) return;
    status.textContent = "Loading the index…";
    const onerror = () => (status.textContent = "The index could not be loaded. Reload the page to try again.");
    script = element("script", { src: `${path_to_root}search.js`, charset: "utf-8", onload: show, onerror });
    document.head.append(script);
  }

  /** The part of a line around its first match, with the matches marked. */
  function marked(text, isMatch) {
    const words = text.split(" ");
    const start = Math.max(0, Math.min(words.findIndex(isMatch) - 8, words.length - EXCERPT_WORDS));
    const end = start + EXCERPT_WORDS;
    const shown = words.slice(start, end).flatMap((word) => [isMatch(word) ? element("mark", {}, word) : word, " "]);
    return [start > 0 ? "… " : "", ...shown, end < words.length ? "…" : ""];
  }

  function show() {
    if (!window.searchManual) return;
    const { hits, isMatch } = searchManual(input.value);
    const link = (url, ...children) => element("a", { href: path_to_root + url }, ...children);
    const item = ({ url, label, heading, excerpt, more }) =>
      element(
        "li",
        {},
        link(
          url,
          element("strong", {}, heading),
          element("small", {}, url.startsWith("docs/internals/") ? `Internals: ${label}` : label),
          element("p", {}, ...marked(excerpt, isMatch)),
        ),
        element("div", {}, ...more.slice(0, 3).map((place) => link(place.url, place.heading))),
      );
    status.textContent = hits.length || !input.value.trim() ? "" : "Nothing was found. Try other words.";
    list.replaceChildren(...hits.map(item));
  }

  input.addEventListener("input", show);
  // A hit on the same page loads nothing, so the dialog would stay. The dialog itself is hit only through its backdrop.
  dialog.addEventListener("click", ({ target }) => (target === dialog || target.closest("a")) && dialog.close());
  dialog.addEventListener("keydown", (event) => {
    const stops = [input, ...list.querySelectorAll("li > a")];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) stops[stops.indexOf(document.activeElement) + step]?.focus();
    else if (event.key === "Escape") dialog.close();
    else if (event.key === "Enter" && event.target === input) stops[1]?.click();
    else return;
    event.preventDefault();
  });
  document.addEventListener("keydown", (event) => {
    const hasModifier = event.ctrlKey || event.metaKey;
    if (dialog.open || event.altKey || !(hasModifier ? ["k"] : ["/", "s"]).includes(event.key)) return;
    event.preventDefault();
    open();
  });
})();
