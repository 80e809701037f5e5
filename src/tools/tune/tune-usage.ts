/** The text of `skein tune --help`. */
export const TUNE_USAGE = `Usage: skein tune [options]

Finds the settings that serve a workload best on this machine, and what limits
it: the clients, a hot shard, the disk or the cores. It measures servers of its
own in a temporary directory, and uses all cores while it runs.

Workload
  --mix get=10,set=1     Commands and their weights
  --value-bytes 256      Size of a value
  --keys 100000          Number of keys
  --clients 50           Number of connections
  --pipeline 1           Commands that a client sends at once
  --slots all            Hash slots of the keys: all, client (one each), or one
  --workload <file>      Read the workload from a file; options override it
  --save <file>          Write the workload to a new file, and do not measure

Workload of a running Skein or Redis (statistics only: no keys, no values)
  --record <server>      host:port, a redis:// or rediss:// URI, or a socket path
  --record-seconds 10    How long to watch
  --user <name>  --pass <password>  --askpass      Or set REDISCLI_AUTH
  --tls  --cacert <file>  --cert <file>  --key <file>  --sni <host>  --insecure

Search
  --seconds 180          Time budget
  --goal throughput      What counts: throughput, p99, or cpu (per command)
  --fsync everysec       Your durability: always, everysec, no, or off (no
                         append-only file). The result never changes it.
  --compare-fsync <list> Other policies to show the cost of, or none (default: all)
  --workers <list>  --shards <list>  --connection-routing <list>  --cross-shard <list>
                         Values to try, such as 4,2,8. The first is the baseline.
  --rounds 5             Runs of each candidate
  --load-threads <n>     Threads of the load generator (default: half the cores)
  --dir <path>           Where the temporary directory goes: choose your data disk
  --machine              Show facts and advice about the machine, and do not measure

Examples
  skein tune --pipeline 16 --fsync always --dir /var/lib/skein
  skein tune --record cache.internal:6379 --save cache.json
  skein tune --workload cache.json --seconds 600

docs/guide/tuning.md explains the settings and the results.
`;
