#!/usr/bin/python3
"""Monitoring: /metrics, /ready, and the tables of `ov status`."""

import os
import re
import shutil
import subprocess

import paths  # noqa: F401
import s3_api_support
from http_support import addresses, ask, await_gateway, serve
from support import content_of, flaky, has, main, same, until

A = "viking://resources/a.txt"
HERE = os.path.dirname(os.path.abspath(__file__))
MONITORING = os.path.join(HERE, "../../../docs/reference/monitoring")
SAMPLE = re.compile(r'([a-z0-9_]+)(?:\{((?:[a-z]+="(?:[^"\\\n]|\\.)*",?)*)\})? (\S+)')


def metrics(site):
    """{'name{label="value"}': number}.  Each sample must be behind its type, and there only once."""
    answer = ask(site, "GET", "/metrics")
    same((answer.status, answer.headers["Content-Type"]), (200, "text/plain; version=0.0.4; charset=utf-8"))
    found, known = {}, ""
    for line in answer.body.decode().splitlines():
        if line.startswith("# TYPE "):
            known = line.split()[2]
        elif not line.startswith("#"):
            name, labels, value = SAMPLE.fullmatch(line).groups()
            same(re.sub("_(bucket|sum|count)$", "", name) if name.startswith(known + "_") else name, known)
            key = "%s{%s}" % (name, labels) if labels else name
            assert key not in found, key
            found[key] = float(value)
    return found


def metrics_with(site, fits, what):
    """Poll the metrics until `fits` accepts them."""
    def found():
        samples = metrics(site)
        return samples if fits(samples) else None

    return until(found, what)


def one_down(site, **settings):
    """Backup b1 is healthy, and b2 is down and lacks a file."""
    control = site.steer("control", "")
    serve(site, items=[{"name": "b1", "backend": "local", "local": {"local_dir": site.path("b1")}},
                       flaky("b2", site.path("b2"), control)], **settings)
    site.in_sync()
    site.steer("control", "all down")
    site.write(A, "12345")
    until(lambda: site.status("b2")["state"] == "down", "b2 is down")


def versions_size(site):
    serve(site, items=[{"name": "b1", "backend": "local", "local": {"local_dir": site.path("b1")}, "keep_days": 1}])
    for content in "12345", "new":
        site.write(A, content, "--wait")
    metrics_with(site, lambda samples: samples.get('knarr_backup_versions_bytes{backup="b1"}') == 5, "the size of the version")


def lag(site):
    one_down(site)
    state = 'knarr_backup_state{backup="b2",kind="flaky",state="%s"}'
    wanted = {state % "down": 1, 'knarr_backup_pending_changes{backup="b1"}': 0}
    found = metrics_with(site, lambda samples: wanted.items() <= samples.items() and 'knarr_storage_free_bytes{storage="b1"}' in samples, wanted)
    same((found[state % "idle"], found['knarr_backup_lag_seconds{backup="b2"}'] > 0), (0, True))
    same((found['knarr_backup_pending_changes{backup="b1"}'], found['knarr_backup_pending_changes{backup="b2"}'] > 0,
          found['knarr_backup_pending_bytes{backup="b2"}']), (0, True, 5))
    same((0 < found['knarr_storage_free_bytes{storage="b1"}'] < found['knarr_storage_size_bytes{storage="b1"}'],
          found["openviking_service_readiness"]), (True, 1))


def requests(site):
    serve(site)
    for path, status in (("/health", 200), ("/health", 200), ("/api/v1/fs/stat", 400), ("/nowhere", 404)):
        same(ask(site, "GET", path).status, status)
    name = 'openviking_http_requests_total{method="%s",route="%s",status="%d"}'
    counts = {name % row: count for row, count in (
        (("GET", "/health", 200), 2), (("GET", "/api/v1/fs/stat", 400), 1), (("", "", 404), 1))}
    found = metrics_with(site, lambda samples: counts.items() <= samples.items(), counts)
    same(found['openviking_http_request_duration_seconds_bucket{method="GET",route="/health",le="+Inf"}'], 2)


def documents(site):
    """Alerts and dashboard use metrics that are there; Prometheus itself finds nothing wrong."""
    one_down(site)
    for file in ("knarr.rules.yml", "grafana.json"):
        text = content_of(os.path.join(MONITORING, file)).decode()
        used = set(re.findall(r"\b(?:knarr|openviking)(?:_[a-z]+)+", text))
        same(len(used) > 5, True, used)
        until(lambda: used <= {re.sub("{.*", "", key) for key in metrics(site)}, "%s: %s" % (file, used))
    if not shutil.which("promtool"):
        print("left out: promtool is not installed")
        return
    samples = ask(site, "GET", "/metrics").body
    for words, text in ((["check", "metrics"], samples), (["check", "rules", MONITORING + "/knarr.rules.yml"], b""),
                        (["test", "rules", HERE + "/../../monitoring/rules_test.yml"], b"")):
        done = subprocess.run(["promtool", *words], input=text, capture_output=True)
        same((done.returncode, done.stderr), (0, b""), " ".join(words))


def ready(site):
    def late():
        answer = ask(site, "GET", "/ready")
        return answer if b"'b2'" in answer.body else None

    one_down(site, knarr={"ready_max_lag_s": 1})
    answer = until(late, "b2 is named")
    found = answer.json()
    same((answer.status, found["status"]), (503, "not_ready"))
    has(found["checks"]["agfs"]["checks"]["multiwrite_sync"], "backup 'b2' has lacked changes for ")
    site.steer("control", "")
    until(lambda: ask(site, "GET", "/ready").status == 200, "ready again")


def s3_requests(site):
    def counted():
        return {key[len("knarr_s3_requests_total"):]: value for key, value in metrics(site).items() if key.startswith("knarr_s3_")}

    s3 = s3_api_support.serve(site, None, {"server": {"port": 0}}, knarr={"http": True})
    await_gateway(site)
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a", b"a")
    s3.ask("GET", "/photos/missing")
    s3.ask("GET", "/photos/a", query={"torrent": ""})
    s3.send("GET", "/minio/health/live")
    s3_api_support.Client(s3.url, {**s3_api_support.ALL, "secret_key": "wrong"}).ask("PUT", "/photos/a", b"b")
    site.knarr("config", "reload")  # new gateways go on with the same counts
    s3_api_support.Client(s3.url).do("PUT", "/photos/b", b"b")
    expected = {'{operation="%s",status="%d"}' % (operation, status): count for operation, status, count in (
        ("CreateBucket", 200, 1), ("PutObject", 200, 2), ("PutObject", 403, 1), ("GetObject", 404, 1), ("Other", 501, 1))}
    until(lambda: counted() == expected, "the counts are %s" % expected)


def s3_health(site):
    paths = ["/minio/health/" + name for name in ("live", "ready", "cluster", "cluster/read")]
    s3 = s3_api_support.serve(site, {"domains": ["s3.test"]})
    s3.do("PUT", "/minio")
    s3.do("PUT", "/minio/health/live", b"an object")
    same({s3.send(method, path).status for method in ("GET", "HEAD") for path in paths}, {200})
    same((s3.send("GET", paths[0]).body, s3.do("GET", paths[0]).body), (b"", b"an object"))
    same(s3.send("GET", s3.link("GET", paths[0])).body, b"an object")
    s3.send("GET", paths[1], headers={"Host": "minio.s3.test"}).fails(403, "AccessDenied")
    alone = s3_api_support.Client(site.spawn("knarr-gateway", ["--s3"]).stdout.readline().split()[-1].decode())
    site.servers[0].terminate()
    site.servers[0].wait()
    same([alone.send("GET", path).status for path in paths], [200, 503, 503, 503])


def tables(site):
    """`ov status` reads numbers from the row TOTAL."""
    one_down(site)

    def with_error():
        found = ask(site, "GET", "/api/v1/observer/system").result()
        return found if found["errors"] and "backup 'b2' is down" in found["errors"][0] else None

    system = until(with_error, "the errors name b2")
    same(system["is_healthy"], False)
    has(system["errors"][0], "backup 'b2' is down")
    same((system["components"]["b1"]["is_healthy"], system["components"]["b2"]["has_errors"]), (True, True))
    rows = [[cell.strip() for cell in line.split("|")] for line in system["components"]["queue"]["status"].splitlines()]
    total = dict(zip(rows[1], next(row for row in rows if "TOTAL" in row)))
    same((int(total["Pending"]) > 0, total["In Progress"], total["Errors"]), (True, "0", "0"))
    same(ask(site, "GET", "/api/v1/observer/queue").result()["name"], "queue")
    ask(site, "GET", "/api/v1/observer/vikingdb").error(501, "UNIMPLEMENTED")


def only_a_cache(site):
    serve(site, items=[{"name": "cache", "backend": "memory"}])
    until(lambda: ask(site, "GET", "/api/v1/observer/system").result()["errors"] == [
        "there is no backup: cache is only in memory; remedy: knarr backup add NAME DIRECTORY ; "
        "For a bucket or another machine, see knarr backup --help"], "the error")
    same(metrics(site)["knarr_ok"], 0)
    same(ask(site, "GET", "/api/v1/observer/system").result()["is_healthy"], False)
    has(ask(site, "GET", "/api/v1/observer/backups").result()["health"]["items"][0]["text"], "is only in memory")
    same(ask(site, "GET", "/ready").status, 200)


def counters(site):
    """A wait that times out is no missed quorum."""
    control = site.steer("control", "change down")
    serve(site, items=[flaky("b1", site.path("b1"), control)], sync_type="sync", write_ack_count=1, write_ack_timeout_ms=200)
    has(ask(site, "POST", "/api/v1/content/write", {"uri": A, "content": "12345"}).body.decode(), "quorum failed")
    ask(site, "POST", "/api/v1/system/wait", {"timeout": 0.1}).error(504, "DEADLINE_EXCEEDED")
    site.steer("control", "")
    found = metrics_with(site, lambda samples: samples.get('knarr_backup_sent_bytes_total{backup="b1"}', 0) >= 5, "b1 has the file")
    same((found["knarr_quorum_missed_total"], found['knarr_requests_total{operation="WRITE",outcome="retry"}']), (1, 1))
    same([name for name in ("knarr_clients", "knarr_journal_fsync_seconds_sum", "knarr_journal_fsync_seconds_count",
                            "knarr_journal_bytes", "knarr_journal_seq") if found[name] <= 0], [])


def durations(site):
    serve(site)
    site.write(A, "a")
    name = 'knarr_request_seconds_%s{operation="WRITE"%s}'
    found = metrics_with(site, lambda samples: name % ("count", "") in samples, "the write")
    same((found[name % ("count", "")], found[name % ("bucket", ',le="+Inf"')], found[name % ("sum", "")] > 0), (1, 1, True))
    same(found["knarr_replay_seconds"] > 0, True)
    for name in ("knarr_journal_fsync_seconds", "knarr_checkpoint_seconds"):
        buckets = [value for key, value in found.items() if key.startswith(name + "_bucket{le=")]
        same((buckets, buckets[-1], buckets[-1] > 0), (sorted(buckets), found[name + "_count"], True), name)


def uploads_and_reloads(site):
    uploads, configured = "knarr_uploads_inflight", "knarr_config_reload_success_timestamp_seconds"
    serve(site)
    client = site.start_client("put", "-", A)
    client.stdin.write(bytes(3000000))
    client.stdin.flush()
    before = metrics_with(site, lambda samples: samples.get(uploads) == 1, "the upload")[configured]
    client.communicate()
    site.clients.remove(client)
    site.knarr("config", "reload")
    until(lambda: len(addresses(site)) == 2, "another gateway")
    same(metrics_with(site, lambda samples: samples.get(configured, 0) > before, "the reload")[uploads], 0)


stories = [
    ("a server without a complete backup is ready, but not healthy", only_a_cache),
    ("a metric has the size of the versions", versions_size),
    ("metrics show the lag of a backup", lag),
    ("metrics count requests by route", requests),
    ("metrics count S3 requests by operation and status", s3_requests),
    ("the S3 port answers MinIO's health checks, and signed requests reach the bucket minio", s3_health),
    ("alerts and dashboard use metrics that exist", documents),
    ("the server is not ready while a backup lags too much", ready),
    ("ov status shows what the backups lack", tables),
    ("metrics count missed quorums, requests, bytes and syncs", counters),
    ("metrics have histograms of requests, syncs and checkpoints", durations),
    ("metrics show an upload and a reload", uploads_and_reloads),
]

if __name__ == "__main__":
    main(stories)
