// Light or dark: the system's choice, until the user makes one. A change fires `themechange` on the window.

import { byId } from "./dom.js";

const root = document.documentElement;

/** @param {boolean} dark */
function apply(dark) {
  root.dataset.theme = dark ? "dark" : "light";
  byId("theme").textContent = dark ? "Light theme" : "Dark theme";
  dispatchEvent(new Event("themechange"));
}

/** Null if the browser blocks site data. */
function storage() {
  try {
    return localStorage;
  } catch {
    return null;
  }
}

export function setUpTheme() {
  const system = matchMedia("(prefers-color-scheme: dark)");
  const restore = () => {
    const chosen = storage()?.getItem("theme");
    apply(chosen ? chosen === "dark" : system.matches);
  };
  system.onchange = restore;
  restore();
  byId("theme").onclick = () => {
    const dark = root.dataset.theme !== "dark";
    apply(dark);
    storage()?.setItem("theme", dark ? "dark" : "light");
  };
}

/** For a canvas, which cannot use CSS variables. @param {string} name */
export const color = (name) => getComputedStyle(root).getPropertyValue(`--${name}`).trim();
