/** Runs the README's commands verbatim in a separate network namespace, where their ports are free. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { PROJECT_DIRECTORY } from '../../support/server-command.ts';
import { TIMEOUT_MS, waitUntil, within } from '../../support/wait-until.ts';

const README = readFileSync(join(PROJECT_DIRECTORY, 'README.md'), 'utf8');
const START_GUIDE = readFileSync(join(PROJECT_DIRECTORY, 'docs/guide/start.md'), 'utf8');
/** The tour continues where the README ends. */
const TOUR = /^## A short tour\n.*?(?=^## )/ms.exec(START_GUIDE)![0];
const IS_SERVER = /^(npm start|npx skein)( --|$)/;
/** Options for `unshare`. The PID namespace ensures that all servers are killed when the shell exits. */
const ISOLATED = ['--net', '--pid', '--fork', '--kill-child', '--mount-proc'];

export const canIsolateNetwork = (): boolean =>
  spawnSync('unshare', [...ISOLATED, 'ip', 'link', 'set', 'lo', 'up']).status === 0;

export const readmeProgram = (): string => /^```js\n(.*?)^```$/ms.exec(README)![1];

/** Returns the commands of the README and the tour: shell blocks, and inline `npm` and `npx` commands. */
function readmeCommands(isClone: boolean): string[] {
  const found = [...(README + TOUR).matchAll(/^```sh\n(.*?)^```$|`(np[mx] [^`]*)`/gms)];
  const lines = found.flatMap(([, block, inText]) => (block ?? inText).split('\n'));
  return (
    lines
      .map((line) => line.replace(/(^|\s+)#.*/, ''))
      // Skip installation and tests: the packages are already installed and built, and CI runs the tests. The README
      // mentions a bare `npx skein` only as a warning.
      .map((line) => line.replace('npm install && ', ''))
      .filter((line) => !['', 'npm install', 'npm test', 'npx skein'].includes(line))
      // The library example has a test of its own.
      .filter((line) => !line.endsWith(' example.mjs'))
      .map((line) => (isClone ? line : line.replace(/^npm start( --(?= ))?/, 'npx skein')))
      // Use --machine, because a full tuning run takes three minutes. Another test covers a short run.
      .map((line) => (line === 'npx skein tune' ? `${line} --machine` : line))
  );
}

/** Returns all output. Throws if a command fails, a client gets an error, or a server does not start. */
export async function runReadmeCommands(cwd: string, scratch: string, isClone: boolean): Promise<string> {
  mkdirSync(scratch, { recursive: true });
  const env = {
    PATH: `${dirname(process.execPath)}:${process.env['PATH']}`,
    HOME: scratch,
    TMPDIR: scratch,
    // Keep npm offline, so that it never fetches the unrelated registry package named skein.
    npm_config_offline: 'true',
    npm_config_update_notifier: 'false',
    SKEIN_HUGE_PAGES: 'no',
  };
  const shell = spawn('unshare', [...ISOLATED, 'sh', '-e'], { cwd, env });
  const closed = once(shell, 'close');
  let output = '';
  for (const stream of [shell.stdout, shell.stderr]) stream.on('data', (chunk) => (output += chunk));
  // Ignore write errors: if the shell has exited, `until` reports it.
  shell.stdin.on('error', () => {});
  const count = (text: string): number => output.split(text).length - 1;
  const until = (what: string, holds: () => boolean): Promise<void> =>
    waitUntil(
      what,
      () => {
        if (shell.exitCode !== null || count('A server has ended') > shutdowns) throw new Error(`failed: ${what}`);
        return holds();
      },
      // Allow extra time: three servers start at once with an empty compile cache.
      6 * TIMEOUT_MS,
    );
  let [servers, replicas, others, shutdowns] = [0, 0, 0, 0];
  // Also wait for the replicas' full sync, during which they reply with LOADING.
  const allReady = () =>
    until(
      'the servers',
      () => count('Ready to accept connections tcp') === servers && count('sync: Finished with success') >= replicas,
    );
  try {
    shell.stdin.write('ip link set lo up\n');
    for (const line of readmeCommands(isClone)) {
      if (IS_SERVER.test(line)) {
        servers++;
        if (line.includes('--replicaof')) replicas++;
        shell.stdin.write(`(${line} || true; echo A server has ended) </dev/null &\n`);
        continue;
      }
      await allReady();
      if (line.endsWith(' shutdown')) shutdowns++;
      // Without -e the client has exit status 0 after an error reply.
      shell.stdin.write(`${line.replace('skein cli', 'skein cli -e')} </dev/null\necho A command has ended\n`);
      others++;
      await until(line, () => count('A command has ended') === others && count('A server has ended') === shutdowns);
    }
    await allReady();
    return output;
  } catch (cause) {
    throw new Error(`${(cause as Error).message}\n${output}`, { cause });
  } finally {
    shell.kill('SIGKILL');
    await within('the end of the servers', closed, TIMEOUT_MS);
  }
}
