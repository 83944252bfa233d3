# Offers topics, groups and profiles. compadd quotes them.
_kq_names() {
    local names
    names=$(command kq --complete "${(j: :)words[1,CURRENT]}" 2>/dev/null </dev/null) || return 1
    compadd -- ${(f)names}
    return 0
}
