
# Offers topics, groups and profiles. Elvish quotes them.
var kq-commands = $edit:completion:arg-completer[kq]
set edit:completion:arg-completer[kq] = {|@words|
    try {
        e:kq --complete (repr $@words) 2>/dev/null </dev/null
    } catch _ {
        $kq-commands $@words
    }
}
