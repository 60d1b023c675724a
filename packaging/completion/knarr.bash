# Completion for knarr in bash.  The program knows the candidates, or fails for a local file.
_knarr()
{
    local found
    COMPREPLY=()
    if ! found=$("${1/#\~/$HOME}" complete "${COMP_LINE:0:COMP_POINT}" "$2" 2>/dev/null); then
        compopt -o default
    elif [[ $found ]]; then
        mapfile -t COMPREPLY <<<"$found"
        [[ $found != */ ]] || compopt -o nospace
    fi
}
complete -F _knarr knarr
