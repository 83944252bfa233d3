
# Offers topics, groups and profiles. fish quotes them.
function __fish_kq_find_names
    set -g __fish_kq_names (command kq --complete (commandline -cp | string collect) 2>/dev/null </dev/null)
end

complete -c kq -n __fish_kq_find_names -f -a '$__fish_kq_names'
complete -c kq -n __fish_kq_find_names -x -a '(string replace -r -- "^--[^=]*=" "" $__fish_kq_names)' \
    -s C -s g -s t -l cluster -l group -l queue -l replace -l schemas-topic -l to -l topic
