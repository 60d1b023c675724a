/* dialog - a question with one action.  An error stays in the dialog, so the user can try again. */

import { failure, make } from "./words.js";

let dialogs = 0;

export const text = (...parts) => make("p", {}, ...parts);

export const button = (word, click) => make("button", { type: "button", class: "quiet", click }, word);

/* Show commands to paste. Browsers offer the clipboard only to HTTPS and to this machine. */
export function commands(...lines) {
    const code = make("code", {}, lines.join("\n"));

    async function copy({ target }) {
        await navigator.clipboard.writeText(code.textContent);
        target.textContent = "Copied";
    }

    return make("div", { class: "command" }, make("pre", {}, code), navigator.clipboard ? button("Copy", copy) : null);
}

export function option(value, title, note, isChosen) {
    return make("label", { class: "option" },
        make("input", { type: "radio", name: "choice", value, required: "", checked: isChosen ? "" : undefined }),
        make("span", {}, title, make("small", {}, note)));
}

export const options = (label, all) => make("div", { role: "radiogroup", "aria-label": label, class: "options" }, ...all);

/* Show a dialog. `act` gets the fields of the form.  `buttons` do not close it.  True: the action has succeeded. */
export function open(title, content, { verb, act, isDanger, isWide, isPast, buttons = [] } = {}) {
    const id = `dialog-${++dialogs}`;
    const problem = make("p", { role: "alert", class: "problem" });
    const main = verb ? make("button", { value: "act", class: isDanger ? "danger" : undefined }, verb) : null;
    const dialog = make("dialog", { "aria-labelledby": id, class: `${isWide ? "wide" : ""} ${isPast ? "past" : ""}` }, make("form", { submit },
        make("h2", { id }, title), ...content, problem,
        make("p", { class: "choice" },
            make("button", { type: "button", value: "cancel", class: "quiet", click: () => dialog.close() }, verb ? "Cancel" : "Close"),
            ...buttons, main)));

    async function submit(event) {
        event.preventDefault();
        if (dialog.ariaBusy)
            return;
        dialog.ariaBusy = true;
        try {
            await act?.(Object.fromEntries(new FormData(event.target)));
            dialog.close("done");
        } catch (error) {
            problem.textContent = failure(error);
        }
        dialog.ariaBusy = null;
    }

    document.body.append(dialog);
    dialog.showModal();
    dialog.querySelector(":checked")?.focus({ preventScroll: isWide });
    dialog.querySelector("[type=text]")?.select();
    return new Promise((done) => dialog.addEventListener("close", () => {
        dialog.remove();
        done(dialog.returnValue === "done");
    }));
}
