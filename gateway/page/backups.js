/* Is everything everywhere?  One sentence, a row for each backup, and what needs a hand. */

import { at, bytes, count, duration, fill, icon, make } from "./words.js";

const copying = ["filling", "syncing", "behind"];
const failuresShown = 8;
const kinds = { local: "directory", s3: "object store", memory: "memory", remote: "worker" };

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
    const lacks = first.pending > 0 ? `It lacks ${first.gap === "is down" ? "" : "at least "}${amount(first)}, the oldest for ${duration(first.lag_s)}. ` : "";

    if (bad.length > 1)
        return [`${bad.length} of ${all.length} backups need a hand`, ""];
    if (first.state === "down")
        return [`${first.name} is down`, `${lacks}knarr goes on by itself when the backup is back.`];
    if (first.kind === "standby" && first.gap && !first.findings)
        return [`The node ${first.name} cannot lead now`, `${lacks}See knarr cluster.`];
    if (first.findings)
        return [`${first.name} needs a hand`, `${first.name}: ${first.findings}.`];
    return [`${first.name} lacks ${count(refused(first) || first.pending, "file")}`,
            "Copying them has failed. They are on the primary, and knarr tries them again from time to time."];
}

function ofBusy(busy) {
    const slowest = busy.reduce((one, other) => (other.lag_s > one.lag_s ? other : one));
    const end = slowest.ends_in_s > 0 ? ` Done in about ${duration(slowest.ends_in_s)}.` : "";

    if (slowest.state === "filling")
        return [`${slowest.name} gets its first copy`, `${amount(slowest)} left.${end}`];
    if (slowest.state === "syncing")
        return ["Copying the last changes", `${slowest.name} lacks ${amount(slowest)}.${end}`];
    return [`${slowest.name} is catching up`, `It lacks ${amount(slowest)}.${end}`];
}

function whole(backups) {
    if (backups.length === 1)
        return `${backups[0].name} has`;
    return backups.length === 2 ? "Both backups have" : `All ${backups.length} backups have`;
}

export function verdict(state) {
    const { backups } = state;
    const bad = backups.filter((backup) => !backup.is_well);
    const paused = backups.find((backup) => backup.state === "paused");
    const busy = backups.filter((backup) => copying.includes(backup.state));
    const complete = backups.filter((backup) => !backup.gap);
    const partial = backups.filter((backup) => backup.gap);
    const except = state.has_rules ? ", except for files that rules exclude or redirect" : "";
    const told = (look, title, detail) => [look, title, `${detail} ${copies(complete, except)}`.trim()];

    if (!state.is_up)
        return ["bad", "The server does not answer", state.reason];
    if (state.primary_findings)
        return told("bad", "The primary needs a hand", `primary: ${state.primary_findings}.`);
    if (backups.length === 0)
        return ["bad", "There is only one copy", "Add a backup to ov.conf, and knarr copies all files there."];
    if (bad.length > 0)
        return told("bad", ...ofBad(bad, backups));
    if (paused)
        return told(complete.length > 0 ? "busy" : "bad", `${paused.name} is paused`, `To continue: knarr sync resume ${paused.name}.`);
    if (busy.length > 0)
        return complete.length > 0 ? ["busy", ...ofBusy(busy)] : told("busy", ...ofBusy(busy));
    if (complete.length === 0)
        return told("bad", "There is no complete backup", gaps(partial));
    if (partial.length > 0)
        return told("well", `${complete.length} of ${backups.length} backups ${complete.length === 1 ? "is" : "are"} complete`, gaps(partial));
    return ["well", except ? "All backups are up to date" : "Everything is everywhere", `${whole(backups)} every change${except}.`];
}

/* ---- rows --------------------------------------------------------------------------------- */

function stateText(backup) {
    if (backup.state === "idle" || (backup.state === "stalled" && backup.pending === 0))
        return backup.gap ? ["No complete copy", backup.gap] : ["Up to date"];
    if (backup.state === "paused")
        return ["Paused", backup.lag_s > 0 ? `${duration(backup.lag_s)} behind` : null];
    if (backup.state === "filling")
        return ["First copy", backup.older > 0
            ? `${Math.floor(100 * (1 - Math.min(backup.pending, backup.older) / backup.older))} % done` : "counting files"];
    if (backup.state === "down")
        return ["Down", backup.lag_s > 0 ? `${duration(backup.lag_s)} behind` : null];
    if (backup.state === "stalled")
        return ["Files are refused", `${duration(backup.lag_s)} behind`];
    return ["Copying", `${duration(backup.lag_s)} behind`];
}

function cell(label, text, more, ...others) {
    return make("td", { role: "cell", "data-label": label, class: text === null ? "none" : undefined },
        make("span", {}, text ?? "–"), more ? make("small", {}, more) : null, ...others);
}

function roomCell(room) {
    if (room === null)
        return cell("Free space", null);
    const meter = make("meter", { min: 0, max: 1, low: 0.9, high: 0.9, optimum: 0, "aria-hidden": true,
                                  value: 1 - room.free_bytes / room.total_bytes });

    return cell("Free space", bytes(room.free_bytes), `of ${bytes(room.total_bytes)}`, meter);
}

function row(backup) {
    const look = !backup.is_well ? "bad" : backup.state === "idle" && !backup.gap ? "well" : "busy";
    const [state, behind] = stateText(backup);
    const isCopying = copying.includes(backup.state);
    const speed = backup.bytes_per_s > 0 ? `${bytes(backup.bytes_per_s)}/s`
        : backup.changes_per_s >= 0.5 ? `${count(Math.round(backup.changes_per_s), "change")}/s` : null;

    return make("tr", { role: "row", class: look },
        make("td", { role: "cell" }, make("strong", {}, backup.name), make("small", {}, kinds[backup.kind] ?? backup.kind)),
        make("td", { role: "cell", "data-label": "State" },
            make("span", { class: "state" }, icon(look), state), behind ? make("small", {}, behind) : null),
        backup.pending > 0
            ? cell("Still to copy", pending(backup), backup.pending_bytes > 0 ? bytes(backup.pending_bytes) : null)
            : cell("Still to copy", null),
        isCopying && speed !== null
            ? cell("Speed", speed, backup.ends_in_s > 0 ? `done in ${duration(backup.ends_in_s)}` : null)
            : cell("Speed", null),
        roomCell(backup.room));
}

/* ---- what needs a hand ------------------------------------------------------------------------ */

function hand(title, text, command) {
    return make("li", {}, make("strong", {}, title), text ? ` ${text}` : "",
        command ? make("span", { class: "note" }, make("code", {}, command)) : null);
}

/* The reason may begin with the name, which is already there. */
function sentence({ name, reason }) {
    const text = reason.startsWith(`${name}: `) ? reason.slice(name.length + 2) : reason;

    return text && `${text[0].toUpperCase()}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
}

function handsOf(backup) {
    const next = backup.next_try_s >= 1 ? ` Next try in ${duration(backup.next_try_s)}.` : "";
    const hands = [];

    if (backup.state === "down")
        hands.push(hand(`${backup.name} is down.`, sentence(backup) + next));
    if (isFull(backup.room))
        hands.push(hand(`${backup.name} is almost full.`, `${bytes(backup.room.free_bytes)} are left.`));
    if (backup.findings)
        hands.push(hand(`${backup.name}:`, `${backup.findings}. To list the files:`, "knarr verify"));
    if (backup.set_aside > 0)
        hands.push(hand(`A repair has set ${count(backup.set_aside, "file")} aside on ${backup.name}.`,
            "To list and remove them:", `knarr prune ${backup.name}`));
    return hands;
}

export function hands(state, failures) {
    const list = state.backups.flatMap(handsOf);

    if (state.primary_findings)
        list.unshift(hand("primary:", `${state.primary_findings}. To list the files:`, "knarr verify"));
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

export function show(state, failures) {
    const [look, title, detail] = verdict(state);
    const list = state.is_up ? hands(state, failures) : [];

    document.body.dataset.state = look;
    document.title = `${title} · knarr`;
    if (at("verdict").textContent !== title) /* a screen reader reads each change */
        at("verdict").textContent = title;
    at("detail").textContent = detail;
    at("server").textContent = state.server.replace(/^.*\//, "");
    fill(at("backup-rows"), state.backups.map(row));
    at("backups-title").textContent = state.is_up ? "Backups" : "Backups, when the server last answered";
    at("backups").hidden = state.backups.length === 0;
    at("hand").hidden = list.length === 0;
    fill(at("hand-list"), list);
    at("retry").hidden = !state.backups.some((backup) => !backup.is_well);
}
