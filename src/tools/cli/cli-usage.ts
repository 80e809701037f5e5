/** The text of `skein cli --help`. */
export const CLI_USAGE = `Usage: skein cli [options] [command [argument ...]]
Without a command, it reads commands from the terminal or standard input.
Type "help" at the prompt for help on commands.

-h <host> -p <port>   Server host and port (default: 127.0.0.1 and 6379)
-s <path>             Unix socket of the server
--dir <directory>     The server's data directory, even if no server runs
-u <uri>              redis://user:password@host:port/db, rediss:// for TLS
--user <name>         ACL user. The password is read from REDISCLI_AUTH, or
                      from the file named by SKEIN_AUTH_FILE, unless you use:
-a <password>         Password. --askpass reads it from the terminal
-n <db>               Database number
-c                    Follow cluster redirects (MOVED, ASK)
-3                    Use the RESP3 protocol
-r <n> -i <seconds>   Run the command <n> times, <seconds> apart
-x                    Read the last argument from standard input
-X <tag>              Replace the argument <tag> with standard input
-e                    Exit with status 1 if the command fails
--no-raw --raw --csv --json --quoted-json
                      Output format (default: --raw, except on a terminal)
-d <text> -D <text>   Raw output delimiters: between items, and after replies
--quoted-input        Interpret escapes in quoted arguments: '"\\x00"'
--show-pushes <yn>    Print RESP3 push messages (yes or no)

--tls --cacert <file> --cacertdir <dir> --cert <file> --key <file>
--insecure --sni <host> --tls-ciphers <list> --tls-ciphersuites <list>

--eval <file> [key ...] , [argument ...]     Run a Lua script
--scan --pattern <glob> --count <n>          List keys
--bigkeys                                    Find the largest keys
--pipe --pipe-timeout <seconds>              Send raw RESP from standard input
--latency                                    Measure round-trip latency

--cluster create <host:port> ...             Create a cluster from empty nodes
  --cluster-replicas <n> --cluster-yes       Replicas per master; do not ask
--cluster check <host:port>                  Check the slots of a cluster
`;
