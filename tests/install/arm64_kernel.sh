#!/bin/sh
# arm64_kernel.sh BIN [UNIT_TEST...] - the main job and unit tests in a real arm64 kernel.  Needs cmake/build-root.sh.
#
# qemu-user has neither seccomp nor Landlock, and has the page size of the host.  This kernel has pages of 16 KiB, as a
# Raspberry Pi 5 has.  The machine has only busybox, the programs and their libraries, in memory.
set -eu
bin=$1
shift
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
system=$work/system
mkdir -p "$system/bin" "$system/etc"

cp /guest/bin/busybox "$system/bin" 2>/dev/null || cp /guest/usr/bin/busybox "$system/bin"
for name in knarr knarrd knarr-gateway "$@"; do
    aarch64-linux-gnu-strip -o "$system/bin/$name" "$bin/$name"
    file "$bin/$name" | grep -q 'dynamically linked' || continue
    qemu-aarch64 -E LD_TRACE_LOADED_OBJECTS=1 "$bin/$name" | grep -o '/[^ ]*' | xargs cp -L --parents -t "$system"
done
echo "$@" >"$system/etc/tests"
echo "ann:x:1000:1000::/tmp:/bin/sh" >"$system/etc/passwd"

cat >"$system/init" <<'INIT'
#!/bin/busybox sh
/bin/busybox --install -s /bin
mkdir -p /proc /dev /tmp
mount -t proc none /proc
mount -t devtmpfs none /dev
mount -t tmpfs -o size=20g none /tmp # doctor wants free space
ip link set lo up
su ann -c 'sh -eux /job' && echo "the job has passed" || cat /tmp/log
poweroff -f
INIT
cat >"$system/job" <<'JOB'
grep -q 'KernelPageSize: *16 kB' /proc/self/smaps
for test in $(cat /etc/tests); do $test; done
cd /tmp
knarr init --dir /tmp/primary --disk /tmp/backup --yes
knarrd >log 2>&1 &
until grep -q ' http_ready ' log; do kill -0 $! && sleep 1 || exit; done
head -c 3000000 /dev/urandom >large
knarr put large viking://resources/large --wait
knarr write viking://resources/small --content hello --wait
cmp large backup/default/resources/large
for name in large small; do
    wget -q -O - "http://127.0.0.1:1933/api/v1/content/download?uri=viking://resources/$name" | cmp - backup/default/resources/$name
done
grep -q 'Seccomp:.2' /proc/"$(pidof knarr-gateway)"/status
if grep gateway_unconfined log; then exit 1; fi
kill $!
wait $!
JOB
chmod 755 "$system" "$system/init"
(cd "$system" && find . | cpio --quiet -o -H newc -R 0:0) >"$work/initrd"

timeout 900 qemu-system-aarch64 -machine virt -cpu cortex-a76 -m 1024 -nic none -nographic -no-reboot \
    -kernel /guest/boot/vmlinuz-* -initrd "$work/initrd" -append 'quiet panic=-1' </dev/null | tee "$work/console"
grep -q '^the job has passed' "$work/console"
