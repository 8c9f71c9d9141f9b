// The login dialog. A login or logout fires `sessionchange` on the window.

import { ApiError, isLoggedIn, logIn, logOut } from "./api.js";
import { byId } from "./dom.js";

const dialog = /** @type {HTMLDialogElement} */ (byId("login"));
const form = /** @type {HTMLFormElement} */ (byId("login-form"));

export function openLogin(reason = "") {
  byId("login-error").textContent = reason;
  dialog.showModal();
}

export function endSession() {
  logOut();
  announce();
}

function announce() {
  byId("session").textContent = isLoggedIn() ? "Log out" : "Log in";
  dispatchEvent(new Event("sessionchange"));
}

/** @param {SubmitEvent} event */
async function submit(event) {
  event.preventDefault();
  const fields = new FormData(form);
  byId("login-error").textContent = "";
  byId("login-submit").toggleAttribute("disabled", true);
  try {
    await logIn(String(fields.get("role")), String(fields.get("secret")));
    dialog.close();
    announce();
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    byId("login-error").textContent = error.message;
  } finally {
    byId("login-submit").toggleAttribute("disabled", false);
  }
}

export function setUpLogin() {
  form.onsubmit = submit;
  dialog.onclose = () => form.reset();
  byId("login-cancel").onclick = () => dialog.close();
  byId("session").onclick = () => (isLoggedIn() ? endSession() : openLogin());
}
