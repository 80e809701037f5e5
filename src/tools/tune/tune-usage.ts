/** The text of `skein tune --help`. */
export const TUNE_USAGE = `Usage: skein tune [options]

Finds the best settings for a workload on this machine, and the bottleneck. It
benchmarks its own servers in a temporary directory, and uses all cores while
it runs. With --live, it only observes a server that is already running.

Diagnosis of a running Skein server (changes no data and no setting)
  --live <server>        Report what is going wrong, and what limits throughput.
                         Read a sample of the keys, to estimate the gain of compression.
                         The address, login and TLS options are those of --record.
                         --live --dir <directory> takes the server's data directory instead.
                         Exit status: 0 no known problem, 3 warning, 4 critical, 1 unknown
  --seconds 10           How long to watch
  --json                 Print the diagnosis as one JSON object

Workload
  --mix get=10,set=1     Commands and their weights
  --value-bytes 256      Size of a value
  --keys 100000          Number of keys
  --hot-percent 0        Share of the load that goes to the hot keys
  --hot-keys 1           Number of hot keys
  --clients 50           Number of connections
  --pipeline 1           Commands that a client sends at once
  --slots all            Hash slots used: all, client (one per client), or one
  --workload <file>      Read the workload from a file; options override it
  --save <file>          Write the workload to a new file, and do not measure

Workload of a running Skein or Redis (saves no key names and no values)
  --record <server>      host:port, a redis:// or rediss:// URI, or a socket path
  --record-seconds 10    How long to watch
  --user <name>  --pass <password>  --askpass      Or set REDISCLI_AUTH
  --tls  --cacert <file>  --cert <file>  --key <file>  --sni <host>  --insecure

Search
  --seconds 180          Time budget
  --goal throughput      What to optimize: throughput, p99, or cpu (per command)
  --fsync everysec       Your fsync policy: always, everysec, no, or off (no
                         append-only file). The recommendation keeps this policy.
  --compare-fsync <list> Other policies to compare with, or none (default: all)
  --workers <list>  --shards <list>  --connection-routing <list>  --cross-shard <list>
                         Values to try, such as 4,2,8. The first is the baseline.
  --rounds 5             Runs of each candidate
  --load-threads <n>     Threads of the load generator (default: half the cores)
  --dir <path>           Parent of the temporary directory; use your data disk
  --machine              Show facts and advice about the machine, and do not measure

Examples
  skein tune --live redis://cache.internal:6379
  skein tune --pipeline 16 --fsync always --dir /var/lib/skein
  skein tune --record cache.internal:6379 --save cache.json
  skein tune --workload cache.json --seconds 600

docs/guide/tuning.md and diagnosis.md explain the settings and the results.
`;
