#include "cli/table.h"

#include "cli/commands/commands.h"
#include "cli/line/options.h"

#ifdef KNARR_WITH_SERVER
#define WITH_SERVER(function, table) .run = function, .options = table
#else
#define WITH_SERVER(function, table) .run = NULL
#endif

enum {
    TAKES_PATHS = CONNECTS | HAS_ACCOUNT | HAS_PATHS,
    CHANGES_FILES = TAKES_PATHS | CHANGES_PATHS,
    WRITES_FILES = TAKES_PATHS | CREATES_PATHS | ESCAPES_PATHS,
};

static const struct command setup_commands[] = {
    { "init", "[--dir DIR] [--disk DIR] [--bucket BUCKET/PREFIX]",
        "Create a configuration for a new server",
        "knarr init\n"
        "knarr init --dir /srv/knarr --disk /mnt/usb/knarr",
        0, 0, 0, WITH_SERVER(run_init, init_options),
        .details = "Without options, it asks where to store your files and their first backups.\n"
                   "Afterwards you start the server with knarrd." },
    { "backup add", "NEW-NAME DIR|s3://BUCKET/PREFIX|--worker",
        "Add a backup on a disk, in a bucket or on another machine",
        "knarr backup add usb /mnt/usb/knarr\n"
        "knarr backup add cloud s3://my-bucket/knarr --region eu-west-1\n"
        "knarr backup add nas s3://my-bucket/knarr --s3-endpoint https://nas:9000 --access-key ID\n"
        "knarr backup add office --worker\n"
        "knarr backup add eu --worker --serve photos",
        0, 1, 3, .run = run_backup_add, .options = backup_add_options,
        .details =
            "You choose the name. The directory or prefix must be new or empty, and a bucket\n"
            "must already exist. For any service other than AWS, give --s3-endpoint.\n"
            "The server copies your existing files there by itself; 'knarr wait' returns\n"
            "when it has finished.\n"
            "\n"
            "With --serve, NAME may also be an unencrypted backup that already has a worker.\n"
            "It then serves these buckets too, and still gets everything that it got before." },
    { "backup list", "[NAME]", "List the backups, or their workers",
        "knarr backup list\n"
        "knarr backup list --workers",
        0, 0, 1, .run = run_backup_list, .options = backup_list_options },
    { "backup remove", "NAME", "Stop using a backup, without deleting its files",
        "knarr backup remove usb", 0, 1, 1, .run = run_backup_remove,
        .options = backup_remove_options },
    { "backup rename", "OLD NEW-NAME", "Record that you renamed a backup in ov.conf",
        "knarr backup rename usb attic", 0, 2, 2, WITH_SERVER(run_backup_rename, NULL),
        .details = "Stop the server and edit ov.conf first." },
    { "backup pause", "NAME", "Pause a backup, so that you can unplug its disk",
        "knarr backup pause usb", CONNECTS, 1, 1, .run = run_backup_pause, .options = json_option,
        .details =
            "The pause ends with 'knarr backup resume', or when a disk with away_days returns." },
    { "backup resume", "NAME", "Let a paused backup catch up", "knarr backup resume usb", CONNECTS,
        1, 1, .run = run_backup_resume, .options = json_option },
    { "backup limit", "NAME [RATE|off]", "Limit the bytes per second that go to a backup",
        "knarr backup limit cloud 2M --between 08:00-18:00\n"
        "knarr backup limit cloud off",
        CONNECTS, 1, 2, .run = run_backup_limit, .options = backup_limit_options,
        .details =
            "Without a rate, it prints the current limits. In JSON, the rate 0 means no limit." },
    { "backup retry", "[PATH]", "Try failed copies again now", "knarr backup retry --wait",
        TAKES_PATHS, 0, 1, .run = run_backup_retry, .options = backup_retry_options },
    { "backup accept", "NAME|primary", "Go on with a disk or bucket that was replaced or changed",
        "knarr backup accept usb", CONNECTS, 1, 1,
        WITH_SERVER(run_backup_accept, backup_accept_options),
        .details = "knarr stops writing to a disk or bucket that it does not recognise, and\n"
                   "'knarr status' says so. Accept it if you replaced it on purpose. No file is\n"
                   "deleted. To accept the primary, stop the server first." },
    { "backup prune", "NAME|primary [PATH]", "Delete leftover files or old versions from a backup",
        "knarr backup prune usb\n"
        "knarr backup prune usb --versions-before 7d",
        TAKES_PATHS, 1, 2, .run = run_backup_prune, .options = backup_prune_options,
        .details =
            "Leftovers are files that only this backup has, files that a repair set aside, and\n"
            "links or special files that knarr did not create.\n"
            "The command only shows what it would delete until you add --yes." },
    { "backup rescue", "NAME [DIR]", "Copy the files that only a backup has into a new directory",
        "knarr backup rescue old-disk", CONNECTS, 1, 2, .run = run_backup_rescue,
        .options = backup_rescue_options,
        .details =
            "A disk that returns after a loss may have writes that the server lacks. Once they\n"
            "are copied, it sets them aside. NAME is 'primary' if a recovery has kept them.\n"
            "DIR is on this machine, and must not exist yet. By default it is\n"
            "knarr-rescued-NAME-TIME in the current directory." },
    { "backup invite", "NAME", "Print an invitation for the worker of a backup",
        "knarr backup invite office --host hq.example.com", 0, 1, 1, .run = run_backup_invite,
        .options = backup_invite_options,
        .details = "On the other machine, give the invitation to 'knarr-worker join'." },
    { "backup allow", "NAME KEY", "Allow a worker by its public key, without an invitation",
        "knarr backup allow office office.pub", 0, 2, 2, .run = run_backup_allow,
        .details = "KEY is the public key itself, or its file." },
    { "backup revoke", "NAME [KEY]", "Lock out one worker of a backup, or all of them",
        "knarr backup revoke office", 0, 1, 2, .run = run_backup_revoke },
    { "backup check", "NAME [forced|lost]", "Check a backup of the configuration on standard input",
        "knarr backup check usb <next.conf", IS_INTERNAL, 1, 2,
        WITH_SERVER(run_backup_check, NULL) },
    { "folder add", "DIR [PATH|DIR]", "Protect a local folder, or change its settings",
        "knarr folder add ~/Photos\n"
        "knarr folder add ~/Videos --no-copy\n"
        "knarr folder add ~/src code --exclude '*.o'",
        HAS_PATHS | CREATES_PATHS, 1, 2, .run = run_folder_add, .options = folder_add_options,
        .details =
            "knarr watches the folder, and copies each change to the server and its backups.\n"
            "The copy is at PATH, or else under the folder's own name. If a folder has moved,\n"
            "give its new directory, and then the absolute path of the old one.\n"
            "A new folder gets no second copy if that takes over half of the free space." },
    { "folder list", "", "List the watched folders and their state", "knarr folder list", CONNECTS,
        0, 0, .run = run_folder_list, .options = json_option },
    { "folder remove", "DIR", "Stop watching a folder, without deleting any file",
        "knarr folder remove ~/Photos", 0, 1, 1, .run = run_folder_remove },
    { "folder accept", "DIR", "Confirm that files left a folder on purpose",
        "knarr folder accept ~/Photos\n"
        "knarr folder accept ~/Photos --yes",
        CONNECTS, 1, 1, .run = run_folder_accept, .options = folder_accept_options,
        .details =
            "If many files vanish from a folder, knarr keeps their copies and raises an alarm.\n"
            "The command only lists these files until you add --yes." },
    { "folder watch", "DIR", "Watch a folder that was added with --external",
        "knarr folder watch ~/Photos", CONNECTS, 1, 1, .run = run_folder_watch,
        .options = folder_watch_options, .details = "It runs with your rights until you stop it." },
    { "config get", "SETTING", "Print a setting of ov.conf, or its default",
        "knarr config get backup.usb.keep_days\n"
        "knarr config get server --json",
        0, 1, 1, .run = run_config_get, .options = json_option,
        .details = "It prints secrets too, and does not expand variables." },
    { "config set", "SETTING VALUE [SETTING VALUE]...", "Change settings in ov.conf, and reload it",
        "knarr config set backup.usb.keep_days 90\n"
        "knarr config set knarr.notify_url -",
        0, 2, MANY, .run = run_config_set, .options = config_set_options,
        .details = "The value '-' is read from standard input. ov.conf(5) lists the settings." },
    { "config unset", "SETTING [SETTING]...", "Remove settings from ov.conf, and reload it",
        "knarr config unset knarr.notify_url", 0, 1, MANY, .run = run_config_unset,
        .options = config_set_options },
    { "config hide-secrets", "",
        "Move the secrets of ov.conf to where only the server can read them",
        "knarr config hide-secrets", 0, 0, 0, .run = run_config_hide_secrets },
    { "config reload", "", "Have the server read ov.conf again after you edited it",
        "knarr config reload", CONNECTS, 0, 0, .run = run_config_reload, .options = json_option },
    { "config plan", "NEW.conf", "Show what another configuration would change",
        "knarr config plan new.conf", 0, 1, 1, WITH_SERVER(run_config_plan, json_option) },
    { "config apply", "", "Apply new redirects and excludes to the existing files",
        "knarr config apply --wait", CONNECTS, 0, 0, .run = run_config_apply,
        .options = config_apply_options,
        .details = "The server moves the files in the background, and goes on after a restart." },
    { "config explain", "PATH", "Show which backups get a file, and why others do not",
        "knarr config explain videos/a.mp4", TAKES_PATHS, 1, 1, .run = run_config_explain,
        .options = config_explain_options },
    { "key init", "", "Create the root key that ov.conf names", "knarr key init", 0, 0, 0,
        WITH_SERVER(run_key_init, NULL) },
    { "key encrypt", "", "Turn encryption on, and encrypt the existing files", "knarr key encrypt",
        0, 0, 0, WITH_SERVER(run_key_encrypt, key_encrypt_options),
        .details = "If it is interrupted, run it again." },
    { "key rotate", "", "Replace the root key, and convert the files to the new one",
        "knarr key rotate", 0, 0, 0, WITH_SERVER(run_key_rotate, key_rotate_options),
        .details = "The old key is kept as a retired key. In a cluster, the command prints the\n"
                   "steps that remain for you." },
    { "key audit", "", "Count the files that need each root key", "knarr key audit", CONNECTS, 0, 0,
        .run = run_key_audit, .options = json_option },
    { "access add", "ID", "Create a key for an HTTP user, or with --bucket for S3",
        "knarr access add ann\n"
        "knarr access add camera --bucket photos --add-only",
        CONNECTS | HAS_ACCOUNT, 1, 1, .run = run_access_add, .options = access_add_options,
        .details = "A key does not create its bucket: use 'knarr mkdir s3://BUCKET'." },
    { "access list", "", "List the keys for HTTP and S3, without their secrets",
        "knarr access list", CONNECTS, 0, 0, .run = run_access_list, .options = json_option },
    { "access revoke", "[ID]", "Revoke a key, or with --user all HTTP keys of a user",
        "knarr access revoke camera", CONNECTS | HAS_ACCOUNT, 0, 1, .run = run_access_revoke },
    { "access keygen", "FILE", "Create a key pair for encrypted ZeroMQ connections",
        "knarr access keygen ~/laptop", HAS_NO_CONFIG, 1, 1, .run = run_access_keygen,
        .details = "FILE gets the public key, and FILE_secret the secret key." },
    { "cluster status", "", "Show the nodes, and which of them leads", "knarr cluster status", 0, 0,
        0, WITH_SERVER(run_cluster_status, json_option) },
    { "cluster init", "NODE [NODE]... --etcd URLS",
        "Make this machine the first node, and invite the others",
        "knarr cluster init a b c --etcd http://a:2379,http://b:2379,http://c:2379", 0, 0, MANY,
        WITH_SERVER(run_cluster_init, cluster_init_options) },
    { "cluster invite", "NODE", "Print the command with which a machine joins as this node",
        "knarr cluster invite c", 0, 1, 1, WITH_SERVER(run_cluster_invite, NULL) },
    { "cluster join", "LINE|-", "Make this machine a node, with the leader's settings and keys",
        "knarr cluster join - --dir /srv/knarr", 0, 1, 1,
        WITH_SERVER(run_cluster_join, cluster_join_options),
        .details =
            "LINE comes from 'knarr cluster init' or 'knarr cluster invite'; '-' asks for it." },
    { "cluster switch", "[NODE]", "Make another node the leader", "knarr cluster switch b", 0, 0, 1,
        WITH_SERVER(run_cluster_switch, cluster_switch_options),
        .details = "It refuses if that could lose an acknowledged change. If the cluster has no\n"
                   "leader and you name no node, it takes the node that has every change." },
    { "openviking attach", "OV.conf", "Move an OpenViking's files to knarr, and let it run on them",
        "knarr openviking attach ~/.openviking/ov.conf", HAS_NO_CONFIG, 1, 1,
        WITH_SERVER(run_openviking_attach, openviking_attach_options) },
    { "openviking detach", "OV.conf", "Give an attached OpenViking its files back",
        "knarr openviking detach ~/.openviking/ov.conf", HAS_NO_CONFIG, 1, 1,
        WITH_SERVER(run_openviking_detach, openviking_detach_options) },
    { "openviking export", "", "Prepare knarr's own directory, so that OpenViking can take it over",
        "knarr openviking export", 0, 0, 0, WITH_SERVER(run_openviking_export, NULL),
        .details = "Stop the server first." },
    { .name = NULL },
};

static const struct command check_commands[] = {
    { "status", "[PATH]", "Show the state of the backups, and any problems",
        "knarr status\n"
        "knarr status ~/Pictures/1.jpg",
        TAKES_PATHS, 0, 1, .run = run_status, .options = status_options,
        .details = "With a PATH, it also shows which backups have each file there." },
    { "wait", "[SEQ|PATH|DIR]", "Wait until the backups have all changes",
        "knarr wait\n"
        "knarr wait photos --on usb --timeout 60",
        TAKES_PATHS, 0, 1, .run = run_wait, .options = wait_options,
        .details = "You can also wait for one PATH, for the watched folder DIR, or for the change\n"
                   "with the number SEQ from a receipt." },
    { "doctor", "", "Check the configuration, the disks and the buckets", "knarr doctor", 0, 0, 0,
        WITH_SERVER(run_doctor, doctor_options),
        .details = "It only writes test files, and works with or without a running server." },
    { "verify", "[PATH]", "Look for missing or damaged copies, and repair them",
        "knarr verify\n"
        "knarr verify photos --repair --on usb",
        TAKES_PATHS, 0, 1, .run = run_verify, .options = verify_options },
    { "drill", "[NAME]", "Test that you could recover from the backups",
        "knarr drill\n"
        "knarr drill cloud --all --key /mnt/stick/master.key",
        CONNECTS, 0, 1, WITH_SERVER(run_drill, drill_options),
        .details = "It reads the backups, or only the backup NAME, and writes nothing." },
    { "health", "", "Check that the server answers", "openviking health",
        CONNECTS | HAS_ACCOUNT | IS_UNLISTED, 0, 0, .run = run_health, .options = json_option },
    { "system backend sync-status", "PATH", "The same as 'knarr status PATH'",
        "openviking system backend sync-status viking://resources", TAKES_PATHS | IS_UNLISTED, 1, 1,
        .run = run_status, .options = json_option },
    { "system backend sync-retry", "PATH", "The same as 'knarr backup retry PATH'",
        "openviking system backend sync-retry viking://resources", TAKES_PATHS | IS_UNLISTED, 1, 1,
        .run = run_backup_retry, .options = backup_retry_options },
    { .name = NULL },
};

static const struct command rescue_commands[] = {
    { "versions", "PATH", "List the earlier versions of a file, with their times",
        "knarr versions notes/todo.txt\n"
        "knarr versions -r notes --since yesterday",
        TAKES_PATHS, 1, 1, .run = run_versions, .options = versions_options,
        .details =
            "To find a deleted file, use 'knarr ls --deleted'. To get a version back, give its\n"
            "time to 'knarr restore --at'. To look at it first, use 'knarr cat --at'." },
    { "restore", "PATH... | --all [--at TIME [--overwrite [--delete]]]",
        "Bring deleted files back, or all files as of --at TIME",
        "knarr restore ~/Pictures/2023\n"
        "knarr restore notes/todo.txt --at yesterday --overwrite\n"
        "knarr restore /srv/volumes/app --at 2h --consistent --overwrite\n"
        "knarr restore photos --at 2h --dry-run\n"
        "knarr restore --all --at '2026-05-12 10:00' --overwrite",
        TAKES_PATHS, 0, MANY, .run = run_restore, .options = restore_options,
        .details =
            "\n"
            "A deleted file or directory needs no time. For a directory that still exists, you\n"
            "get a list of when files were deleted there. For an earlier version of a file, give\n"
            "--overwrite, and a time at which it was still right; 'knarr versions PATH' lists\n"
            "the times. --delete also takes away what came later, and so does --consistent with\n"
            "--overwrite. What is replaced or taken away is named and kept.\n"
            "\n"
            "In a watched folder, the files go back into that folder with their owners and ACLs,\n"
            "so run the command on its machine. The server must be running. If a disk or the\n"
            "whole machine is lost, use 'knarr recover'." },
    { "recover", "[--location DIR|URL] [[PATH] --to DIR]",
        "Rebuild a lost disk or machine from the backups",
        "knarr recover\n"
        "knarr recover --location /mnt/usb/knarr --key master.key\n"
        "knarr recover --location https://s3.example.com/bkt/knarr --access-key ID --key -\n"
        "knarr recover photos --to rescued --location /mnt/usb/knarr --key master.key",
        0, 0, 1, WITH_SERVER(run_recover, recover_options),
        .details =
            "\n"
            "If the server's disk is dead, but you still have its ov.conf: stop the server, mount\n"
            "an empty disk in place of the dead one, connect all backups, and run 'knarr "
            "recover'.\n"
            "\n"
            "If the machine or its ov.conf is lost: give one of the backups with --location, and\n"
            "your copy of the root key with --key. The settings come back, too. This fences the\n"
            "old server: if it ever returns, it refuses all changes.\n"
            "\n"
            "Then start the server. If it runs as a system service, use sudo. After an\n"
            "interruption, repeat the command.\n"
            "\n"
            "To only copy files out of a backup, add --to DIR. That changes nothing else, and\n"
            "works beside a running server. To undo a mistake, use 'knarr restore'." },
    { "promote", "[NAME] [--location DIR|URL]",
        "Make a backup the primary, without copying the files",
        "knarr promote new-disk --yes\n"
        "knarr promote usb --without cloud --yes\n"
        "knarr promote --location /srv/eu-west --key master.key --yes",
        0, 0, 1, WITH_SERVER(run_promote, promote_options),
        .details =
            "\n"
            "To move to another disk or bucket: add it with 'knarr backup add', and promote it\n"
            "while the server runs. Clients wait for a few seconds, and the old primary becomes a\n"
            "backup. The way back is the same command.\n"
            "\n"
            "After the loss of the primary or its catalog: stop the server, connect all backups,\n"
            "and promote one of them. That is much quicker than 'knarr recover', but leaves you\n"
            "with one backup less.\n"
            "\n"
            "If the whole machine is lost: on a worker's machine or a new one, give the backup "
            "with\n"
            "--location, and your copy of the root key with --key. Let the worker run, so that it\n"
            "can stop the old server if that returns.\n"
            "\n"
            "Without --yes, the command only shows what it would change. If the server runs as a\n"
            "system service, use sudo. After an interruption, repeat the command." },
    { .name = NULL },
};

static const struct command file_commands[] = {
    { "put", "FILE...|- PATH", "Upload files or directories",
        "knarr put *.jpg photos/\n"
        "knarr put -r ~/Documents documents",
        WRITES_FILES, 2, MANY, .run = run_put, .options = put_options,
        .details = "With -r, it sends only new and changed files, and deletes nothing." },
    { "get", "PATH... FILE|-", "Download files or directories, also as they were earlier",
        "knarr get photos/a.jpg .\n"
        "knarr get -r documents ~/old-documents --at yesterday",
        TAKES_PATHS, 2, MANY, .run = run_get, .options = get_options },
    { "ls", "[PATH...]", "List directories, or with --deleted what they have lost",
        "knarr ls -lh photos\n"
        "knarr ls --deleted -r photos",
        TAKES_PATHS, 0, MANY, .run = run_ls, .options = ls_options },
    { "cat", "PATH...", "Print files", "knarr cat notes/todo.txt", TAKES_PATHS, 1, MANY,
        .run = run_read, .options = read_command_options },
    { "write", "PATH --content TEXT | --from-file FILE | -", "Create or change a file",
        "knarr write notes/todo.txt --content \"buy milk\" --wait\n"
        "date | knarr write log.txt --append -",
        WRITES_FILES, 1, 2, .run = run_write, .options = write_command_options },
    { "rm", "PATH...", "Remove files or directories", "knarr rm -r photos/blurry", CHANGES_FILES, 1,
        MANY, .run = run_rm, .options = rm_options, .details = "A missing file is no error." },
    { "share", "PATH", "Print a link with which anybody can download a file",
        "knarr share photos/a.jpg --for 12h", TAKES_PATHS, 1, 1, .run = run_share,
        .options = share_options },
    { "cp", "PATH... NEW-PATH", "Copy files on the server", "knarr cp -r notes notes-2026",
        TAKES_PATHS | IS_MINOR, 2, MANY, .run = run_cp, .options = cp_options,
        .details = "For local files, use 'knarr put' and 'knarr get'." },
    { "mv", "PATH... NEW-PATH", "Rename or move files or directories",
        "knarr mv a.jpg b.jpg photos/", CHANGES_FILES | ESCAPES_PATHS | IS_MINOR, 2, MANY,
        .run = run_mv, .options = change_options },
    { "mkdir", "PATH...", "Create directories, with their parents", "knarr mkdir photos/2026",
        TAKES_PATHS | CREATES_PATHS | IS_MINOR, 1, MANY, .run = run_mkdir,
        .options = mkdir_options },
    { "tree", "[PATH]", "Print a directory with its subdirectories", "knarr tree photos -L 2",
        TAKES_PATHS | IS_MINOR, 0, 1, .run = run_tree, .options = tree_options },
    { "stat", "PATH...", "Print the attributes of files or directories", "knarr stat photos/a.jpg",
        TAKES_PATHS | IS_MINOR, 1, MANY, .run = run_stat, .options = stat_options },
    { "du", "[PATH...]", "Add up the sizes of the files below a directory",
        "knarr du -h -d 1 photos", TAKES_PATHS | IS_MINOR, 0, MANY, .run = run_du,
        .options = du_options },
    { "changes", "[PATH]", "Print what has changed below a directory, or in a bucket",
        "knarr changes photos --cursor now --follow\n"
        "knarr changes s3://photos --json",
        TAKES_PATHS | IS_MINOR, 0, 1, .run = run_changes, .options = changes_options,
        .details =
            "The last line has a cursor. Give it to --cursor to get only the later changes." },
    { "glob", "PATTERN [-u PATH]", "Find files by name", "knarr glob '**/*.md' -u notes",
        TAKES_PATHS | IS_MINOR, 1, 1, .run = run_glob, .options = glob_options,
        .details = "'*' matches within a name, and '**/' matches any number of directories." },
    { "grep", "PATTERN [-u PATH]", "Find lines that match a Perl-compatible regular expression",
        "knarr grep -i 'milk|bread' -u notes", TAKES_PATHS | IS_MINOR, 1, 1, .run = run_grep,
        .options = grep_options },
    { "read", "PATH", "Print a file, or a part of it",
        "knarr read log.txt --offset 1024 --limit 80", TAKES_PATHS | IS_MINOR, 1, 1,
        .run = run_read, .options = read_command_options },
    { "chmod", "MODE PATH...", "Change the permissions of files or directories",
        "knarr chmod 600 notes/private.txt", CHANGES_FILES | IS_MINOR, 2, MANY, .run = run_chmod,
        .options = change_options },
    { "truncate", "PATH SIZE", "Shorten a file, or extend it with zeros",
        "knarr truncate log.txt 0", CHANGES_FILES | ESCAPES_PATHS | IS_MINOR, 1, 2,
        .run = run_truncate, .options = truncate_options },
    { .name = NULL },
};

const struct section sections[] = {
    { "Set up", setup_commands },
    { "Check", check_commands },
    { "Get files back", rescue_commands },
    { "Work with files", file_commands },
    { NULL, NULL },
};

const struct group groups[] = {
    { "backup", "Add and manage backups on disks, in buckets and on other machines" },
    { "folder", "Protect a local folder: knarr copies each change as it happens" },
    { "config", "Read, change and apply settings" },
    { "key", "Encrypt your files, and manage the root key" },
    { "access", "Manage the keys of HTTP, S3 and ZeroMQ clients" },
    { "cluster", "Run several servers that take over from each other" },
    { "openviking", "Move an OpenViking installation to knarr, or back" },
    { NULL, NULL },
};
