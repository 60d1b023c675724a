/* viewer - looks at the files of a list, one after the other. */

import { download } from "./actions.js";
import { button, open } from "./dialog.js";
import { frame } from "./preview.js";
import { bytes, fileTime, make, moment, numberFormat } from "./words.js";

const steps = { ArrowLeft: -1, ArrowRight: 1 };

export async function view(files, index) {
    const preview = frame(), title = make("span"), facts = make("p", { class: "note", "aria-live": "polite" });
    const previous = button("Previous", () => go(-1)), next = button("Next", () => go(1));
    const onKey = (event) => event.key in steps && !event.altKey && go(steps[event.key]);

    function show() {
        const file = files[index];

        title.textContent = file.name;
        facts.textContent = [`${numberFormat.format(index + 1)} of ${numberFormat.format(files.length)}`, bytes(file.size),
            file.at_ns ? `as it was ${moment(file.at_ns)}` : file.isDeleted ? "deleted" : fileTime(file.modTime)].join(" · ");
        previous.ariaDisabled = index === 0; /* a button that is really disabled would lose the focus */
        next.ariaDisabled = index === files.length - 1;
        preview.show(file);
    }

    function go(step) {
        if (files[index + step]) {
            index += step;
            show();
        }
    }

    show();
    next.autofocus = true;
    addEventListener("keydown", onKey);
    await open(title, [facts, preview.element], { isWide: true, isPast: Boolean(files[index].at_ns),
        buttons: [...files.length > 1 ? [previous, next] : [], button("Download", () => download(files[index]))] });
    removeEventListener("keydown", onKey);
    preview.stop();
}
