/* backups - the server's verdict with its problems and notes, the primary, and a row for each backup. */

import { addressOf, nameOf } from "./uris.js";
import { ago, byId, bytes, capital, count, duration, fill, icon, make, numberFormat, setText } from "./words.js";

const copying = ["filling", "syncing", "behind"];
const failuresShown = 8;
const kinds = { local: "disk", s3: "bucket", remote: "worker" };
let shown = [], statusCommand = "knarr status", rights = { may_write: false, is_admin: false };

/* Return what the key of this tab may do. */
export const caller = () => rights;

/* Return a command as the operator must type it, for example with sudo. */
export const knarr = (words) => statusCommand.replace("knarr status", () => `knarr ${words}`);

/* Return the backups with versions.  A backup that is paused or down may still answer. */
export const versionedBackups = () => shown.filter((backup) => backup.keep_days > 0 && backup.state !== "away");

/* Return the months that the backup keeps, as "12 months"; or "" if they reach no further than its days. */
export const keptMonths = (backup) => backup.keep_months * 365 / 12 > backup.keep_days ? count(backup.keep_months, "month") : "";
export const backupName = () => shown.find((backup) => ["local", "s3"].includes(backup.kind))?.name;

const isFull = (space) => space !== null && space.free_bytes < space.total_bytes / 10;
const stuck = (backup) => backup.quarantined + backup.refused;

/* ---- the sentence ------------------------------------------------------------------------- */

const pending = (backup) => count(backup.pending, backup.state === "filling" ? "file" : "change");
const amount = (backup) => pending(backup) + (backup.pending_bytes > 0 ? ` (${bytes(backup.pending_bytes)})` : "");

/* Make a sentence of a problem or a note. A name at the start keeps its case. */
function sentence({ subject, text, example }) {
    return `${subject && text.startsWith(subject) ? text : capital(text)}${example ? `, such as ${example}` : ""}.`;
}

function ofBusy(busy) {
    const slowest = busy.reduce((one, other) => (other.lag_s > one.lag_s ? other : one));
    const end = slowest.ends_in_s > 0 ? ` Done in about ${duration(slowest.ends_in_s)}.` : "";

    if (slowest.state === "filling")
        return [`Backup '${slowest.name}' is filling`, `${amount(slowest)} left.${end}`];
    if (slowest.state === "syncing")
        return ["Copying the last changes", `Backup '${slowest.name}' lacks ${amount(slowest)}.${end}`];
    return [`Backup '${slowest.name}' is behind`, `It lacks ${amount(slowest)}.${end}`];
}

/* Describe the work of the backups while the verdict is OK. */
function ofActivity({ backups, health, has_rules }) {
    const paused = backups.find((backup) => ["paused", "away"].includes(backup.state));
    const busy = backups.filter((backup) => copying.includes(backup.state));
    const all = health.backups === 1 ? "The backup has" : health.backups === 2 ? "Both backups have" : `All ${health.backups} backups have`;

    if (paused)
        return ["busy", `Backup '${paused.name}' is ${paused.state}`, paused.pending > 0 ? `It lacks ${amount(paused)}.` : ""];
    if (busy.length > 0)
        return [busy.every((backup) => backup.state === "syncing") ? "healthy" : "busy", ...ofBusy(busy)];
    if (has_rules || backups.some((backup) => backup.left_out > 0))
        return ["healthy", "All backups are up to date", `${all} every change, except for files that rules exclude or redirect.`];
    return ["healthy", "Everything is everywhere", `${all} every change.`];
}

function titleOf(problems, backups) {
    const alarms = problems.filter(({ code }) => code === "folder_lost_files");

    if (alarms.length > 0)
        return `Many files were removed or overwritten${alarms.length === 1 && alarms[0].uri ? ` in “${nameOf(alarms[0].uri)}”` : ""}`;
    const backup = backups.find(({ name }) => problems.every(({ subject }) => subject === name));

    return backup && backup.state !== "idle" ? `Backup '${backup.name}' is ${backup.state}` : count(problems.length, "problem");
}

/* Return the tone, the title and the detail.  The server decides the verdict. */
function summary(state) {
    const problems = state.health.items.filter((item) => item.is_problem);

    if (!state.is_up)
        return ["bad", "The server does not answer", sentence(problems[0])];
    return problems.length > 0 ? ["bad", titleOf(problems, state.backups), sentence(problems[0])] : ofActivity(state);
}

/* ---- rows --------------------------------------------------------------------------------- */

function stateNote(backup) {
    if (backup.state === "filling")
        return backup.older > 0 ? `${Math.floor(100 * (1 - Math.min(backup.pending, backup.older) / backup.older))} % compared` : "counting files";
    return backup.pending > 0 ? `lag ${duration(backup.lag_s)}` : null;
}

function cell(label, text, more, ...others) {
    return make("td", { role: "cell", "data-label": label, class: text === null ? "none" : undefined },
        make("span", {}, text ?? "–"), more ? make("small", {}, more) : null, ...others);
}

const meter = (space) => make("meter", { min: 0, max: 1, low: 0.9, high: 0.9, optimum: 0, "aria-hidden": true,
                                        value: (1 - space.free_bytes / space.total_bytes).toFixed(3) });

function pauseButton({ name, is_paused }) {
    const word = is_paused ? "Resume" : "Pause";

    return make("button", { class: "quiet", name, value: word.toLowerCase(), "aria-label": `${word} ${name}` }, word);
}

function regionNote({ buckets, local_reads, passed_reads }) {
    const reads = local_reads + passed_reads;

    return make("small", {}, `Serves ${buckets.join(", ") || "buckets"}`,
        reads > 0 ? `; has answered ${Math.floor(100 * local_reads / reads)} % of ${count(reads, "read")} by itself` : null);
}

function row(backup, admin) {
    const { name, state, room: space, recovery_point_s } = backup;
    const tone = !backup.is_healthy ? "bad" : state === "idle" ? "healthy" : "busy";
    const speed = copying.includes(state) && backup.bytes_per_s > 0 ? ` at ${bytes(backup.bytes_per_s)}/s` : "";

    return make("tr", { role: "row", class: tone },
        make("td", { role: "rowheader" }, make("strong", {}, name), " ", make("span", { class: "note" }, kinds[backup.kind] ?? backup.kind),
            make("small", {}, admin?.addresses[name]?.replace(/^::ffff:/, "")),
            backup.read_hits + backup.read_misses > 0
                ? make("small", {}, `Read hits: ${numberFormat.format(backup.read_hits)}, misses: ${numberFormat.format(backup.read_misses)}`) : null,
            backup.region ? regionNote(backup.region) : null,
            backup.keep_days > 0 ? make("small", {}, `up to ${bytes(backup.versions_bytes)} of versions, ${count(backup.keep_days, "day")}`,
                keptMonths(backup) && ` and ${keptMonths(backup)}`) : null),
        cell("State", make("span", { class: "state" }, icon(tone === "busy" && !copying.includes(state) ? "paused" : tone), state), stateNote(backup)),
        backup.pending > 0 ? cell("Pending", pending(backup), bytes(backup.pending_bytes) + speed) : cell("Pending", null),
        cell("Recovery point", recovery_point_s === null ? "none" : recovery_point_s === 0 ? "now" : `${duration(recovery_point_s)} ago`),
        cell("Last full scan", ago(backup.scanned_s)),
        space ? cell("Free space", bytes(space.free_bytes), isFull(space) ? "almost full" : null, meter(space)) : cell("Free space", null),
        make("td", { role: "cell" }, admin?.may_pause && backup.kind !== "standby" ? pauseButton(backup) : null));
}

function folderRow({ path, uri, state, copy, complete_s }) {
    const tone = state === "watching" ? "healthy" : ["starting", "comparing", "away"].includes(state) ? "busy" : "bad";

    return make("tr", { role: "row", class: tone },
        make("td", { role: "rowheader" }, make("strong", {}, path), make("small", {}, copy ? uri : `${uri}, no second copy`)),
        cell("State", make("span", { class: "state" }, icon(tone), state)),
        cell("Last in sync", complete_s > 0 ? ago(complete_s) : "not yet"));
}

function facts({ admin, primary: space, primary_scanned_s }) {
    const fact = (label, ...value) => make("div", {}, make("dt", {}, label), make("dd", {}, ...value));

    return [
        ...admin?.files === undefined ? [] : [fact("Files", numberFormat.format(admin.files)), fact("Size", bytes(admin.file_bytes))],
        ...admin?.retained_bytes > 0 ? [fact("Retained versions", bytes(admin.retained_bytes))] : [],
        ...space ? [fact("Free space", bytes(space.free_bytes), meter(space))] : [],
        fact("Last full scan", ago(primary_scanned_s)),
    ];
}

function scanText({ is_busy, reason, locations, at_s }) {
    const compared = locations.map(({ name, files, unseen }) => (unseen ? `'${name}' was not fully compared (${unseen})` : `${count(files, "file")} on '${name}'`));

    return reason ? `The scan has failed: ${reason}` : `${is_busy ? "Scanning" : `Scanned ${ago(at_s)}`}: ${compared.join(", ")}.`;
}

/* ---- problems and notes ------------------------------------------------------------------------ */

const smallLine = (...parts) => make("span", { class: "note" }, ...parts);

/* Set each of the remedy's commands as code, at the end of a line. In the text, " ; " ends that line. */
function withCommands(text, [command, ...others]) {
    const at = command ? text.indexOf(command) : -1;

    if (at < 0)
        return [text];
    const rest = text.slice(at + command.length).replace(/^ ; /, "");

    return [text.slice(0, at), make("code", {}, command), rest ? make("br") : null, ...withCommands(rest.replace(/^[.,;] /, ""), others)];
}

function listed(lines, listing) {
    const more = lines.length <= failuresShown ? []
        : [rights.is_admin ? smallLine("To list all, run: ", make("code", {}, listing)) : smallLine("An administrator can list the others.")];

    return [...lines.slice(0, failuresShown).map((line) => smallLine(line)), ...more];
}

/* List the files of a problem, as far as this user may see them. */
function filesOf({ code, subject }, { failures, found }) {
    const failed = failures.filter(({ backup }) => backup === subject);
    const findings = (found.get(subject) ?? []).filter((finding) => finding.code === code);

    if (code === "copies_failing")
        return listed(failed.map(({ uri, reason }) => `${uri}: ${reason}`), knarr("status viking://"));
    return listed(findings.map(({ kind, uri }) => `${kind}: ${uri}`), knarr("verify"));
}

const undoLink = ({ uri, undo_ns }) => (undo_ns
    ? make("a", { href: addressOf(uri, undo_ns, true) }, `See “${nameOf(uri)}” as it was before the loss, and what the undo would change`) : null);

function healthItem(item, faults) {
    return make("li", { "data-code": item.code }, make("strong", {}, item.is_problem ? "Problem: " : "Note: "), sentence(item),
        ...filesOf(item, faults), smallLine("Remedy: ", ...withCommands(item.remedy, item.commands)), undoLink(item));
}

export function headline(tone, word, title, detail, alarm) {
    document.body.dataset.state = tone;
    document.title = `${title} · knarr`;
    setText("check", word);
    setText("verdict", title);
    setText("detail", detail);
    fill(byId("undo"), alarm ? [undoLink(alarm)] : []);
}

/* While the server does not answer, nothing may look as if it were in order. */
export function showStale(isStale) {
    setText("backups-title", isStale ? "Backups, when the server last answered" : "Backups");
    byId("backups").classList.toggle("stale", isStale);
    if (isStale)
        byId("primary").hidden = byId("watched").hidden = true;
}

export function show(state, faults) {
    ({ backups: shown, command: statusCommand, caller: rights } = state);
    const [tone, title, detail] = summary(state), { admin } = state;
    const list = state.is_up ? state.health.items.map((item) => healthItem(item, faults)) : [];

    headline(tone, !state.is_up ? "NO ANSWER" : state.health.ok ? "OK" : "UNHEALTHY", title, detail,
        state.health.items.find((item) => item.undo_ns));
    setText("server", state.server.replace(/^.*\//, ""));
    setText("primary-address", admin?.addresses.primary);
    setText("scan-note", admin?.scan && scanText(admin.scan));
    fill(byId("facts"), facts(state));
    fill(byId("backup-rows"), shown.map((backup) => row(backup, admin)));
    fill(byId("watched-rows"), (admin?.folders ?? []).map(folderRow));
    fill(byId("problems-list"), list);
    byId("primary").hidden = false;
    byId("backups").hidden = shown.length === 0;
    byId("watched").hidden = !admin?.folders?.length;
    byId("problems").hidden = list.length === 0;
    byId("scan").hidden = !admin;
    byId("retry").hidden = !admin || !shown.some((backup) => backup.state === "down" || stuck(backup) > 0);
    showStale(!state.is_up);
}
