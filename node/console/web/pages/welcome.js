// Creates the ring's first admin. The one-time address from osteon setup leads here.

import { post } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { field, input } from "../lib/form.js";
import { href } from "../lib/route.js";
import { access, refreshAccess } from "../lib/session.js";
import { banner, linkButton, messageOf } from "../lib/ui.js";

/** @import {Render} from "../pages.js" */

const passwordLengthMin = 8;

/** @type {Render} */
export default function welcome({ query }) {
  return h("div", { class: "signin stack" },
    h("div", { class: "brand" }, h("img", { src: "console/icon.svg", alt: "", width: 36, height: 36 }), "Osteon"),
    h("section", { class: "card stack" }, access.has_users ? used() : [
      h("h1", null, "Create the first admin"),
      h("p", null, "This account manages the whole archive. You can add other people later."),
      form(query.get("secret") ?? ""),
    ]));
}

/** @returns {HTMLElement[]} */
function used() {
  return [
    h("h1", null, "This address no longer works"),
    h("p", null, "The archive already has its first user."),
    linkButton(access.caller ? "Go to the console" : "Sign in", href("/"), { kind: "primary" }),
  ];
}

/**
 * @param {string} secret
 * @returns {HTMLElement}
 */
function form(secret) {
  const hidden = { type: "password", autocomplete: "new-password", required: true };
  const name = input({ name: "username", autocomplete: "username", required: true, autofocus: true });
  const password = input({ ...hidden, name: "password", minlength: passwordLengthMin });
  const repeated = input(hidden);
  const message = h("div", { role: "alert" });
  const submit = h("button", { type: "submit", class: "button primary" }, "Create the admin");
  const oninput = () => repeated.setCustomValidity(repeated.value === password.value ? "" : "The passwords differ.");

  /** @param {SubmitEvent} event */
  async function onsubmit(event) {
    event.preventDefault();
    if (submit.ariaBusy) return;
    submit.ariaBusy = "true";
    try {
      await post("/api/v1/first-admin", { secret, name: name.value.trim(), password: password.value });
      history.replaceState(null, "", href("/checklist"));
      await refreshAccess();
    } catch (error) {
      fill(message, banner("bad", "This did not work", messageOf(error)));
    } finally {
      submit.ariaBusy = null;
    }
  }

  return h("form", { class: "stack", method: "post", onsubmit, oninput }, message,
    field("User name", name, "Letters, digits, dots, hyphens and underscores."),
    field("Password", password, `At least ${passwordLengthMin} characters.`),
    field("Repeat the password", repeated), submit);
}
