
    # Offers topics, groups and profiles.
    if (Get-Command kq -CommandType Application -ErrorAction Ignore) {
        $length = $cursorPosition - $commandAst.Extent.StartOffset
        $names = kq --complete $commandAst.Extent.Text.PadRight($length).Substring(0, $length) 2>$null
        if ($LASTEXITCODE -eq 0) {
            foreach ($name in $names) {
                $text = $name
                if ($name -notmatch '^[a-z_][a-z0-9._-]*$') {
                    $text = "'" + [CodeGeneration]::EscapeSingleQuotedStringContent($name) + "'"
                }
                [CompletionResult]::new($text, $name, [CompletionResultType]::ParameterValue, $name)
            }
            return
        }
    }
