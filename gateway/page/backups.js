/* Is everything everywhere?  One sentence, the findings, the primary, and a row for each backup. */

import { ago, at, bytes, count, duration, fill, icon, make, many, write } from "./words.js";

const copying = ["filling", "syncing", "behind"];
const failuresShown = 8;
const kinds = { local: "disk", s3: "bucket", remote: "worker" };
let shown = [];

/* The backups that can give versions now.  Requests to a bucket may cost money, so buckets are last. */
export const keepers = () => shown.filter((backup) => backup.keep_days > 0 && !["down", "away", "paused"].includes(backup.state))
    .sort((one, other) => (one.kind === "s3") - (other.kind === "s3"));

const isFull = (room) => room !== null && room.free_bytes < room.total_bytes / 10;
const refused = (backup) => backup.quarantined + backup.dead;

/* ---- the sentence ------------------------------------------------------------------------- */

const pending = (backup) => count(backup.pending, backup.state === "filling" ? "file" : "change");
const amount = (backup) => pending(backup) + (backup.pending_bytes > 0 ? ` (${bytes(backup.pending_bytes)})` : "");

const names = new Intl.ListFormat("en");
const gaps = (backups) => backups.map((backup) => `${backup.name} ${backup.gap}.`).join(" ");

/* What is left if the primary fails now. */
function copies(complete, except) {
    if (complete.length === 0)
        return "No backup is complete: the primary may have the only current copy of your files.";
    return `${names.format(complete.map((backup) => backup.name))} ${complete.length === 1 ? "has" : "have"} a complete copy${except}.`;
}

function ofBad(bad, all) {
    const [first] = bad;
    const lacks = first.pending > 0 ? `The backup lacks ${first.gap === "is down" ? "" : "at least "}${amount(first)}, the oldest for ${duration(first.lag_s)}. ` : "";

    if (bad.length > 1)
        return [`${bad.length} of ${all.length} backups are not well`, ""];
    if (first.state === "down")
        return [`${first.name} is down`, `${lacks}knarr goes on by itself when the backup is back.`];
    if (first.kind === "standby" && first.gap && !first.findings)
        return [`The node ${first.name} cannot lead now`, `${lacks}See knarr cluster.`];
    if (first.findings)
        return [`${first.name} has findings`, ""];
    return [`${first.name} lacks ${count(refused(first) || first.pending, "file")}`,
            "Copying them has failed. They are on the primary, and knarr tries them again from time to time."];
}

function ofBusy(busy) {
    const slowest = busy.reduce((one, other) => (other.lag_s > one.lag_s ? other : one));
    const end = slowest.ends_in_s > 0 ? ` Done in about ${duration(slowest.ends_in_s)}.` : "";

    if (slowest.state === "filling")
        return [`${slowest.name} is filling`, `${amount(slowest)} left.${end}`];
    if (slowest.state === "syncing")
        return ["Copying the last changes", `${slowest.name} lacks ${amount(slowest)}.${end}`];
    return [`${slowest.name} is behind`, `The backup lacks ${amount(slowest)}.${end}`];
}

function whole(backups) {
    if (backups.length === 1)
        return `${backups[0].name} has`;
    return backups.length === 2 ? "Both backups have" : `All ${backups.length} backups have`;
}

/* The look is "bad" exactly if `knarr status --check` fails. */
function verdict(state) {
    const { backups } = state;
    const bad = backups.filter((backup) => !backup.is_well);
    const paused = backups.find((backup) => ["paused", "away"].includes(backup.state));
    const busy = backups.filter((backup) => copying.includes(backup.state));
    const complete = backups.filter((backup) => !backup.gap);
    const partial = backups.filter((backup) => backup.gap);
    const except = state.has_rules ? ", except for files that rules exclude or redirect" : "";
    const told = (look, title, detail) => [complete.length > 0 || backups.some((backup) => backup.state === "away") ? look : "bad", title, `${detail} ${copies(complete, except)}`.trim()];

    if (!state.is_up)
        return ["bad", "The server does not answer", state.reason];
    if (state.primary_findings)
        return told("bad", "The primary has findings", "");
    if (backups.length === 0)
        return ["bad", "There is no backup", "The primary has the only copy of your files. Run: knarr backup add disk NAME DIRECTORY"];
    if (bad.length > 0)
        return told("bad", ...ofBad(bad, backups));
    if (paused)
        return told("busy", `${paused.name} is ${paused.state}`, paused.state === "away" ? sentence(paused) : paused.pending > 0 ? `The backup lacks ${amount(paused)}.` : "");
    if (busy.length > 0)
        return partial.length === 0 ? ["well", ...ofBusy(busy)] : told("busy", ...ofBusy(busy));
    if (complete.length === 0)
        return told("bad", "There is no complete backup", gaps(partial));
    if (partial.length > 0)
        return told("well", `${complete.length} of ${backups.length} backups ${complete.length === 1 ? "is" : "are"} complete`, gaps(partial));
    return ["well", except ? "All backups are up to date" : "Everything is everywhere", `${whole(backups)} every change${except}.`];
}

/* ---- rows --------------------------------------------------------------------------------- */

function stateNote(backup) {
    if (backup.state === "filling")
        return backup.older > 0 ? `filled to ${Math.floor(100 * (1 - Math.min(backup.pending, backup.older) / backup.older))} %` : "counting files";
    if (backup.state === "away")
        return backup.reason;
    return backup.pending > 0 ? `lag ${duration(backup.lag_s)}` : backup.state === "down" ? null : backup.gap || "is complete";
}

function cell(label, text, more, ...others) {
    return make("td", { role: "cell", "data-label": label, class: text === null ? "none" : undefined },
        make("span", {}, text ?? "–"), more ? make("small", {}, more) : null, ...others);
}

const meter = (room) => make("meter", { min: 0, max: 1, low: 0.9, high: 0.9, optimum: 0, "aria-hidden": true,
                                        value: (1 - room.free_bytes / room.total_bytes).toFixed(3) });

/* A backup that is down or away tells of its pause only in the reason. */
function pauseButton({ name, state, reason }) {
    const word = state === "paused" || reason.includes("sync resume") ? "Resume" : "Pause";

    return make("button", { class: "quiet", name, value: word.toLowerCase(), "aria-label": `${word} ${name}` }, word);
}

function row(backup, admin) {
    const { name, state, room, whole_s } = backup;
    const look = !backup.is_well ? "bad" : state === "idle" && !backup.gap ? "well" : "busy";
    const speed = copying.includes(state) && backup.bytes_per_s > 0 ? ` at ${bytes(backup.bytes_per_s)}/s` : "";

    return make("tr", { role: "row", class: look },
        make("td", { role: "rowheader" }, make("strong", {}, name), " ", make("span", { class: "note" }, kinds[backup.kind] ?? backup.kind),
            make("small", {}, admin?.addresses[name]?.replace(/^::ffff:/, "")),
            backup.keep_days > 0 ? make("small", {}, `${bytes(backup.versions_bytes)} of versions, ${count(backup.keep_days, "day")}`) : null),
        cell("State", make("span", { class: "state" }, icon(look === "busy" && !copying.includes(state) ? "rests" : look), state), stateNote(backup)),
        backup.pending > 0 ? cell("Pending", pending(backup), bytes(backup.pending_bytes) + speed) : cell("Pending", null),
        cell("Whole point", whole_s === null ? "none" : whole_s === 0 ? "now" : `${duration(whole_s)} ago`),
        cell("Last full scan", ago(backup.scanned_s)),
        room ? cell("Free space", bytes(room.free_bytes), null, meter(room)) : cell("Free space", null),
        make("td", { role: "cell" }, admin && backup.kind !== "standby" ? pauseButton(backup) : null));
}

function facts({ admin, primary: room, primary_scanned_s }) {
    const fact = (label, ...value) => make("div", {}, make("dt", {}, label), make("dd", {}, ...value));

    return [
        ...admin?.files === undefined ? [] : [fact("Files", many.format(admin.files)), fact("Size", bytes(admin.file_bytes))],
        ...room ? [fact("Free space", bytes(room.free_bytes), meter(room))] : [],
        fact("Last full scan", ago(primary_scanned_s)),
    ];
}

function scanText({ is_busy, reason, locations, at_s }) {
    const compared = locations.map(({ name, files, unseen }) => (unseen ? `${name} was not fully compared (${unseen})` : `${count(files, "file")} on ${name}`));

    return reason ? `The scan has failed: ${reason}` : `${is_busy ? "Scanning" : `Scanned ${ago(at_s)}`}: ${compared.join(", ")}.`;
}

/* ---- findings --------------------------------------------------------------------------------- */

function hand(title, text, command) {
    return make("li", {}, make("strong", {}, title), text ? ` ${text}` : "",
        command ? make("span", { class: "note" }, make("code", {}, command)) : null);
}

/* The reason may begin with the name, which is already there. */
function sentence({ name, reason }) {
    const text = reason.startsWith(`${name}: `) ? reason.slice(name.length + 2) : reason;

    return text && `${text[0].toUpperCase()}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
}

function findings(name, text, files = []) {
    const parts = ` ${text}.`.split(/(?<=\()(knarr [^).,;]*)/).map((part, i) => (i % 2 ? make("code", {}, part) : part));
    const line = make("li", {}, make("strong", {}, `${name}:`), ...parts);

    line.append(...files.slice(0, failuresShown).map(({ kind, uri }) => make("span", { class: "note" }, `${kind}: ${uri}`)));
    if (files.length > failuresShown)
        line.append(make("span", { class: "note" }, "To list all, run: ", make("code", {}, "knarr verify")));
    return line;
}

function handsOf(backup, found) {
    const next = backup.next_try_s >= 1 ? ` Next try in ${duration(backup.next_try_s)}.` : "";
    const hands = [];

    if (backup.state === "down")
        hands.push(hand(`${backup.name} is down.`, sentence(backup) + next));
    if (isFull(backup.room))
        hands.push(hand(`${backup.name} is almost full.`, `${bytes(backup.room.free_bytes)} are left.`));
    if (backup.findings)
        hands.push(findings(backup.name, backup.findings, found.get(backup.name)));
    if (backup.set_aside > 0)
        hands.push(hand(`A repair has set ${count(backup.set_aside, "file")} aside on ${backup.name}.`,
            "To list and remove them:", `knarr prune ${backup.name}`));
    return hands;
}

function hands(state, { failures, found }) {
    const list = state.backups.flatMap((backup) => handsOf(backup, found));

    if (state.primary_findings)
        list.unshift(findings("primary", state.primary_findings, found.get("primary")));
    if (isFull(state.primary))
        list.unshift(hand("The primary is almost full.", `${bytes(state.primary.free_bytes)} are left.`));
    for (const backup of state.backups.filter((one) => refused(one) > 0 && !failures.some(({ backup: name }) => name === one.name)))
        list.push(hand(`${backup.name} lacks ${count(refused(backup), "file")}.`, sentence(backup)));
    for (const failure of failures.slice(0, failuresShown))
        list.push(hand(failure.uri, `is not on ${failure.backup}. ${sentence({ name: failure.backup, reason: failure.reason })}`));
    if (failures.length > failuresShown)
        list.push(hand("More files are not everywhere.", "To list all:", "knarr sync status viking://"));
    return list;
}

export function headline(look, word, title, detail) {
    document.body.dataset.state = look;
    document.title = `${title} · knarr`;
    write("check", word);
    write("verdict", title);
    write("detail", detail);
}

export function show(state, faults) {
    const [look, title, detail] = verdict(state), { admin } = state;
    const list = state.is_up ? hands(state, faults) : [];

    shown = state.backups;
    headline(look, !state.is_up ? "NO ANSWER" : look === "bad" ? "NOT WELL" : "OK", title, detail);
    write("server", state.server.replace(/^.*\//, ""));
    write("primary-address", admin?.addresses.primary);
    write("scan-note", admin?.scan && scanText(admin.scan));
    write("backups-title", state.is_up ? "Backups" : "Backups, when the server last answered");
    fill(at("facts"), facts(state));
    fill(at("backup-rows"), shown.map((backup) => row(backup, admin)));
    fill(at("hand-list"), list);
    at("primary").hidden = !state.is_up;
    at("backups").hidden = shown.length === 0;
    at("hand").hidden = list.length === 0;
    at("scan").hidden = !admin;
    at("retry").hidden = !admin || !shown.some((backup) => backup.state === "down" || refused(backup) > 0);
}
