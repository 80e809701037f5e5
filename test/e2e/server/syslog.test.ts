/** Runs a server in a mount namespace whose /dev/log is a socket of this test. */
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { SKEIN } from '../../support/server-command.ts';
import { freePort } from '../../support/server-process.ts';
import { TIMEOUT_MS } from '../../support/wait-until.ts';

const PRIVATE_DEV = ['--mount', 'sh', '-c', 'mount -t tmpfs none /dev && touch /dev/null && exec "$@"', 'sh'];
/** Starts its arguments as a process, and prints the messages in /dev/log until the server is ready. */
const DAEMON = `use Socket; socket(S, AF_UNIX, SOCK_DGRAM, 0) && bind(S, pack_sockaddr_un('/dev/log')) or die $!;
  $pid = fork or do { open STDOUT, '>', '/dev/null'; exec @ARGV };
  $SIG{ALRM} = sub { kill KILL => $pid; exit 1 }; alarm ${Math.floor(TIMEOUT_MS / 1000)};
  do { recv(S, $_, 4096, 0); print "$_\\n" } until /Ready to accept/; kill KILL => $pid`;

test.runIf(spawnSync('unshare', [...PRIVATE_DEV, 'true']).status === 0)('syslog-enabled logs to syslog', async () => {
  const settings = `--port ${await freePort()} --dir /dev --appendonly no --workers 1 --syslog-enabled yes`;
  const words = `${settings} --syslog-ident 100%s --syslog-facility local3`.split(' ');
  const command = [...PRIVATE_DEV, 'perl', '-e', DAEMON, SKEIN.program, ...SKEIN.args, ...words];
  // 157 is local3 (19) × 8 + notice (5).
  expect(spawnSync('unshare', command, { encoding: 'utf8' }).stdout).toMatch(/^<157>.* 100%s\[\d+\]: Ready to accept/m);
});
