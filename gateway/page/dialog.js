/* dialog - a question with one action.  An error stays in the dialog, so the user can try again. */

import { make } from "./words.js";

export const text = (...parts) => make("p", {}, ...parts);

export function option(value, title, note, isChosen) {
    return make("label", { class: "option" },
        make("input", { type: "radio", name: "choice", value, required: "", checked: isChosen ? "" : undefined }),
        make("span", {}, title, make("small", {}, note)));
}

export const options = (label, all) => make("div", { role: "radiogroup", "aria-label": label, class: "options" }, ...all);

/* Show a dialog. `act` gets the fields of the form.  True: the action has succeeded. */
export function open(title, content, { verb, act, isDanger } = {}) {
    const problem = make("p", { role: "alert", class: "problem" });
    const button = verb ? make("button", { value: "act", class: isDanger ? "danger" : undefined }, verb) : null;
    const dialog = make("dialog", { "aria-label": title }, make("form", { submit },
        make("h2", {}, title), ...content, problem,
        make("p", { class: "choice" },
            make("button", { type: "button", value: "cancel", class: "quiet", click: () => dialog.close() }, verb ? "Cancel" : "Close"),
            button)));

    async function submit(event) {
        event.preventDefault();
        if (dialog.ariaBusy)
            return;
        dialog.ariaBusy = true;
        try {
            await act?.(Object.fromEntries(new FormData(event.target)));
            dialog.close("done");
        } catch (error) {
            problem.textContent = error.message;
        }
        dialog.ariaBusy = null;
    }

    document.body.append(dialog);
    dialog.showModal();
    dialog.querySelector(":checked")?.focus();
    dialog.querySelector("[type=text]")?.select();
    return new Promise((done) => dialog.addEventListener("close", () => {
        dialog.remove();
        done(dialog.returnValue === "done");
    }));
}
