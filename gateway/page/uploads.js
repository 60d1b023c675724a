/* uploads - sends the files that the user chooses or drops. */

import { open, text } from "./dialog.js";
import { headers, HttpError, reason } from "./server.js";
import { inside, webdavOf } from "./uris.js";
import { byId, make, showToast } from "./words.js";

let page; /* what setUp() was given */
let uploads = Promise.resolve(); /* one after the other, because each may open a dialog */

export function setUp(callbacks) {
    page = callbacks;
}

/* Upload with XMLHttpRequest, because fetch() reports no progress. */
function send(uri, file, progress, replaces) {
    return new Promise((done, failed) => {
        const request = new XMLHttpRequest();

        request.open("PUT", webdavOf(uri));
        for (const [name, value] of Object.entries(headers()))
            request.setRequestHeader(name, value);
        if (!replaces)
            request.setRequestHeader("If-None-Match", "*");
        request.upload.onprogress = (event) => { progress.value = event.loaded / (event.total || 1); };
        request.onload = () => (request.status < 300 ? done() : failed(new HttpError(request.status, reason(request.status, request.responseText))));
        request.onerror = () => failed(new Error("the connection was lost"));
        request.send(file);
    });
}

const mayReplace = (name) => open(`Replace ${name}?`,
    [text("The folder already has a file with this name. The upload replaces the file here and on all backups.")],
    { verb: "Replace", isDanger: true });

/* Upload a file. False: the user keeps the existing file.
   The list may be old or incomplete, so the server checks, too. */
async function store(uri, file, progress, isListed) {
    try {
        if (!isListed) {
            await send(uri, file, progress, false);
            return true;
        }
    } catch (error) {
        if (error.status !== 412)
            throw error;
    }
    if (!await mayReplace(file.name))
        return false;
    await send(uri, file, progress, true);
    return true;
}

async function uploadInto(folder, files) {
    for (const file of files) {
        const progress = make("progress", { value: 0, max: 1, "aria-label": `Upload of ${file.name}` });
        const line = make("li", {}, make("span", {}, file.name), progress);

        byId("transfers").append(line);
        try {
            const uri = inside(folder, file.name);
            const isStored = await store(uri, file, progress, page.isListed(uri));

            showToast(isStored ? `${file.name} is uploaded` : `${file.name} is unchanged`);
        } catch (error) {
            showToast(`${file.name} was not uploaded: ${error.message}`);
        }
        line.remove();
        await page.onChange();
    }
}

function upload(files) {
    const folder = page.folder();

    uploads = uploads.then(() => uploadInto(folder, files));
}

byId("upload-files").addEventListener("change", (event) => {
    upload([...event.target.files]);
    event.target.value = "";
});

for (const [name, isOver] of [["dragover", true], ["dragleave", false], ["drop", false]])
    byId("files").addEventListener(name, (event) => {
        event.preventDefault();
        byId("files").classList.toggle("drop", isOver && page.mayUpload());
        if (name === "drop" && page.mayUpload())
            upload([...event.dataTransfer.files]);
    });
