/*
 * preview - shows the content of a file: a raster image or a plain text, and nothing else.
 *
 * A file may come from an attacker, and this page holds a key. So the first bytes decide what a file
 * is, and never its name. A picture's blob gets the type that they prove, and a text becomes a text
 * node. Neither can become a document of our origin, which SVG and HTML would.
 */

import { fetchRaw } from "./server.js";
import { nameOf } from "./uris.js";
import { bytes, failure, make } from "./words.js";

const textMax = 256 << 10, pictureMax = 64 << 20;
const patience_ms = 80; /* a file that the user only passes is not loaded */
const signatures = {
    "image/jpeg": /^\xff\xd8\xff/,
    "image/png": /^\x89PNG\r\n\x1a\n/,
    "image/gif": /^GIF8[79]a/,
    "image/webp": /^RIFF.{4}WEBP/s,
    "image/bmp": /^BM.{4}\0{4}/s,
    "image/avif": /^.{4}ftypavi[fs]/s,
    "image/heic": /^.{4}ftyp(hei[cx]|mif1)/s,
    "image/tiff": /^(II\*\0|MM\0\*)/,
};
const pictureName = /\.(jpe?g|png|gif|webp|bmp|avif|hei[cf]|tiff?)$/i;
const controls = /[\0-\x06\x0e-\x1a\x1c-\x1f]/;

const remark = (words, isProblem) => make("p", { class: isProblem ? "problem" : "note" }, words);

function pictureType(head) {
    const start = String.fromCharCode(...head.subarray(0, 16));

    return Object.keys(signatures).find((type) => signatures[type].test(start));
}

/* Return the text in these bytes, or undefined. They may end within a character. */
function textOf(head) {
    const marked = { "255,254": "utf-16le", "254,255": "utf-16be" }[head.subarray(0, 2).join()];
    let text;

    try {
        text = new TextDecoder(marked ?? "utf-8", { fatal: true }).decode(head, { stream: true });
    } catch {
        text = new TextDecoder("windows-1252").decode(head);
    }
    return controls.test(text) ? undefined : text;
}

/* Start a download. The result reads on up to a length, so that the first bytes can decide about the rest. */
async function open({ uri, since_ns, size }, signal) {
    const answer = await fetchRaw("GET", since_ns ? "api/v1/fs/version" : "api/v1/content/download", { uri, ...since_ns && { since_ns } }, null,
        { Range: `bytes=0-${(size > pictureMax ? textMax : pictureMax) - 1}` }, signal);
    const reader = answer.body.getReader(), pieces = [];
    let length = 0;

    return async (wanted) => {
        for (let piece; length < wanted && !(piece = await reader.read()).done; length += piece.value.length)
            pieces.push(piece.value);
        return new Blob(pieces).slice(0, wanted);
    };
}

async function picture(blob, name) {
    const image = make("img", { src: URL.createObjectURL(blob), alt: name });

    try {
        await image.decode();
        return image;
    } catch {
        return /heic|tiff/.test(blob.type) ? remark("This browser cannot show this kind of picture. Download it to open it.")
            : remark("This picture cannot be shown. It may be damaged.", true);
    } finally {
        URL.revokeObjectURL(image.src);
    }
}

async function contentOf(file, signal) {
    const name = nameOf(file.uri);

    if (file.size === 0)
        return [remark("This file is empty.", pictureName.test(name))];
    const read = await open(file, signal), head = new Uint8Array(await (await read(textMax)).arrayBuffer());
    const type = pictureType(head), text = type ? undefined : textOf(head);

    if (type && file.size > pictureMax)
        return [remark("This picture is too large to show here. Download it to open it.")];
    if (type)
        return [await picture(new Blob([await read(pictureMax)], { type }), name)];
    const warning = pictureName.test(name) ? [remark("This is no picture, despite its name. It may have been overwritten or encrypted.", true)] : [];

    if (text === undefined)
        return warning.length > 0 ? warning : [remark("This is neither a picture nor a plain text. Download it to open it.")];
    return [...warning, make("pre", { tabindex: 0, role: "group", "aria-label": name }, text),
        ...file.size > textMax ? [remark(`These are the first ${bytes(textMax)} of ${bytes(file.size)}.`)] : []];
}

/* Return a frame that shows one file at a time. A file with `since_ns` is a version. */
export function frame() {
    const element = make("div", { class: "preview" });
    let loading;

    async function show(file) {
        loading?.abort();
        const mine = loading = new AbortController();

        element.replaceChildren(remark("Loading …"));
        await new Promise((done) => setTimeout(done, patience_ms));
        const content = await contentOf(file, mine.signal).catch((error) => [remark(`This file cannot be read. ${failure(error)}`, true)]);

        if (!mine.signal.aborted)
            element.replaceChildren(...content);
        mine.abort(); /* the rest of the file is not needed */
    }

    return { element, show, stop: () => loading?.abort() };
}
