# Completion for knarr in fish.  The program knows the candidates, or fails for a local file.
function __knarr_complete
    set -l program (string replace -r '^~' $HOME -- (commandline -opc)[1])
    set -l line (commandline -cp | string collect)
    $program complete "$line" 2>/dev/null; and return
    set -l word (commandline -ct)
    complete -C "__knarr_no_command $word" # for an unknown command, fish offers local files
end
complete -c knarr -f -a '(__knarr_complete)'
