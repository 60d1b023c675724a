/* listing - asks the server for the entries of a folder or of a search, in the present or the past. */

import { knarr } from "./backups.js";
import { fetchResult } from "./server.js";
import { first, plain } from "./uris.js";
import { count, numberFormat, unseenLines } from "./words.js";

const listedAtOnce = 100000; /* the most that fs/ls gives */
const foundMax = 10000;

/* Follow the pages of a route. All entries are needed, because the page sorts them. */
async function allPages(route, query) {
    let page = await fetchResult("GET", route, query), entries = page.entries;

    while (page.next && !(query.name && entries.length >= foundMax)) {
        /* Ask for the moment that the first page has, so that all pages fit together. */
        page = await fetchResult("GET", route, { ...query, ...page.at_ns && { at: page.at_ns }, after: page.next });
        entries = entries.concat(page.entries);
    }
    return { entries, at_ns: page.at_ns, notes: page.next ? [`Only the first ${numberFormat.format(entries.length)} are shown. Type more of the name.`] : [] };
}

const isClosed = (error) => error.status === 403;

/* The server refuses a whole search of the past that would enter a private folder, so we go around those. */
async function searchPast(uri, at, name) {
    const ask = (query) => allPages("api/v1/fs/past", { uri, at, ...query });

    try {
        return await ask({ name, recursive: true });
    } catch (error) {
        if (!isClosed(error))
            throw error;
    }
    const parts = [await ask({ name })];

    for (const child of (await ask()).entries.filter((entry) => entry.isDir))
        parts.push(await searchPast(child.uri, at, name).catch((error) =>
            (isClosed(error) ? { entries: [], notes: [`${plain(child.uri)} is private, and was not searched.`] } : Promise.reject(error))));
    return { entries: parts.flatMap((part) => part.entries), at_ns: parts[0].at_ns, notes: [...new Set(parts.flatMap((part) => part.notes))] };
}

async function children(uri) {
    for (let entries = []; ;) {
        const page = await fetchResult("GET", "api/v1/fs/ls",
            { uri, output: "original", show_all_hidden: true, offset: entries.length, limit: listedAtOnce });

        entries = entries.concat(page);
        if (page.length < listedAtOnce)
            return { entries, notes: [] };
    }
}

async function deleted(uri, search) {
    const { entries, unseen, has_more } = await fetchResult("GET", "api/v1/fs/deleted", { uri, ...search });
    const problems = unseenLines(unseen), items = count(entries.length, "deleted item");
    const command = knarr(`ls --deleted ${search ? "-r " : ""}'${uri.replaceAll("'", "'\\''")}'`);

    return {
        entries: entries.map((entry) => ({ ...entry, isDeleted: true })),
        notes: [problems.length > 0 ? "Deleted items may be missing from this list." : search ? `That includes ${items}.` : `The backups keep ${items} of this folder.`,
            ...has_more ? [`There are too many to show all. Run: ${command}`] : []],
        problems,
    };
}

/* Return { entries, notes, problems, at_ns }. With `problems`, a later request may find more. */
export async function list({ uri, at_ns }, name, showsDeleted) {
    const search = name ? { recursive: true, name } : undefined;
    const mayBeGone = (error) => (error.status === 404 && (uri === first || showsDeleted) ? { entries: [], notes: [] } : Promise.reject(error));
    const there = await (at_ns ? (name ? searchPast(uri, at_ns, name) : allPages("api/v1/fs/past", { uri, at: at_ns }))
        : (name ? allPages("api/v1/fs/find", { uri, name }) : children(uri)).catch(mayBeGone));
    const gone = showsDeleted && !at_ns ? await deleted(uri, search) : { entries: [], notes: [], problems: [] };
    const entries = there.entries.concat(gone.entries);
    const found = name ? [`${count(entries.length, "name")} with “${name}” in this folder and below.`] : [];

    return { entries, notes: [...found, ...there.notes, ...gone.notes], problems: gone.problems, at_ns: there.at_ns };
}
