
using namespace System.Management.Automation
using namespace System.Management.Automation.Language

Register-ArgumentCompleter -Native -CommandName 'kqd' -ScriptBlock {
    param($wordToComplete, $commandAst, $cursorPosition)

    $commandElements = $commandAst.CommandElements
    $command = @(
        'kqd'
        for ($i = 1; $i -lt $commandElements.Count; $i++) {
            $element = $commandElements[$i]
            if ($element -isnot [StringConstantExpressionAst] -or
                $element.StringConstantType -ne [StringConstantType]::BareWord -or
                $element.Value.StartsWith('-') -or
                $element.Value -eq $wordToComplete) {
                break
        }
        $element.Value
    }) -join ';'

    $completions = @(switch ($command) {
        'kqd' {
            [CompletionResult]::new('--config', '--config', [CompletionResultType]::ParameterName, 'server.toml or a Kafka server.properties; without a file, the defaults apply')
            [CompletionResult]::new('--override', '--override', [CompletionResultType]::ParameterName, 'Override one setting of the file; may be repeated')
            [CompletionResult]::new('--data-dir', '--data-dir', [CompletionResultType]::ParameterName, 'Short for --override log.dirs=DIR')
            [CompletionResult]::new('--export-metadata', '--export-metadata', [CompletionResultType]::ParameterName, 'Write this node''s metadata to a new file and exit')
            [CompletionResult]::new('--recover-quorum', '--recover-quorum', [CompletionResultType]::ParameterName, 'After the loss of a majority of the quorum or of the data in ZooKeeper: prepare this stopped node and exit. Run it once on each node that still has its data, with the ids of all of them. The first must have the latest metadata, and becomes the only voter or writes it to ZooKeeper')
            [CompletionResult]::new('--recover-from', '--recover-from', [CompletionResultType]::ParameterName, 'With --recover-quorum: the first node takes the metadata from this export, not from its own log')
            [CompletionResult]::new('--env', '--env', [CompletionResultType]::ParameterName, 'Read settings from KAFKA_* variables and the cluster id from CLUSTER_ID, as Kafka''s container image does; they override the file, and --override overrides them')
            [CompletionResult]::new('--container', '--container', [CompletionResultType]::ParameterName, 'Run as in kq''s container image: log to stderr only, log the lines that Testcontainers waits for, and fail /readyz while an internal topic cannot be created')
            [CompletionResult]::new('--check-config', '--check-config', [CompletionResultType]::ParameterName, 'Report all configuration problems and exit, without touching ports or directories')
            [CompletionResult]::new('--ready', '--ready', [CompletionResultType]::ParameterName, 'Print one line to stdout when the broker accepts clients: READY NAME://HOST:PORT[,...] http=HOST:PORT (or http=off), and registry=URL if it serves the schema registry')
            [CompletionResult]::new('--quiet', '--quiet', [CompletionResultType]::ParameterName, 'Log to server.log only, not to stderr')
            [CompletionResult]::new('--debug', '--debug', [CompletionResultType]::ParameterName, 'Include DEBUG messages in the log, also those of Raft and the ZooKeeper client')
            [CompletionResult]::new('--accept-damaged-metadata', '--accept-damaged-metadata', [CompletionResultType]::ParameterName, 'Start even if the metadata log has lost flushed records; logs of topics that the remaining metadata does not have are set aside')
            [CompletionResult]::new('--accept-lost-logs', '--accept-lost-logs', [CompletionResultType]::ParameterName, 'Serve partitions whose only replica is lost or incomplete, with the records that remain')
            [CompletionResult]::new('--describe-metadata', '--describe-metadata', [CompletionResultType]::ParameterName, 'Print the position of this node''s metadata log and exit. The latest has the greatest formation, term and index')
            [CompletionResult]::new('--exit-with-parent', '--exit-with-parent', [CompletionResultType]::ParameterName, 'Shut down, as on SIGTERM, when the parent process exits')
            [CompletionResult]::new('-h', '-h', [CompletionResultType]::ParameterName, 'Print help')
            [CompletionResult]::new('--help', '--help', [CompletionResultType]::ParameterName, 'Print help')
            [CompletionResult]::new('-V', '-V ', [CompletionResultType]::ParameterName, 'Print version')
            [CompletionResult]::new('--version', '--version', [CompletionResultType]::ParameterName, 'Print version')
            break
        }
    })

    $completions.Where{ $_.CompletionText -like "$wordToComplete*" } |
        Sort-Object -Property ListItemText
}
