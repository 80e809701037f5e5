/** The program `skein cli`: a client with the options and the output of redis-cli. */
import { readFileSync } from 'node:fs';
import { fileText } from '../../config/typed-files.ts';
import { REDIS_VERSION, SKEIN_VERSION } from '../../config/version.ts';
import { pause } from '../../env/pauses.ts';
import { askPassword } from './ask-password.ts';
import { type CliOptions, parseCliOptions } from './cli-options.ts';
import { CLI_USAGE } from './cli-usage.ts';
import { ClientSession, CommandFailed, type Console } from './client-session.ts';
import { runClusterCommand } from './cluster-command.ts';
import { CommandHelp } from './command-help.ts';
import { runPrompt } from './command-prompt.ts';
import { probeLatency } from './latency-probe.ts';
import { systemReason, UsageError } from './option-values.ts';
import { pipeInput } from './pipe-mode.ts';
import { findBigKeys, listKeys } from './scanned-keys.ts';
import { LinkError } from './server-link.ts';

/** How often, and at which interval, --dir looks for a server whose directory is locked. */
const LOCK_ATTEMPTS = 50;
const RETRY_MS = 100;

const terminal: Console = {
  print: (bytes) => process.stdout.write(bytes, 'latin1'),
  warn: (bytes) => process.stderr.write(`${bytes}\n`, 'latin1'),
};

/**
 * Exits quietly if the reader of a pipe has closed the pipe early, as in `skein cli --scan | head`. Any other error,
 * such as a full disk, means that output was lost.
 */
function exitOnOutputError(error: NodeJS.ErrnoException): never {
  if (error.code === 'EPIPE') process.exit(0);
  terminal.warn(`Cannot write to standard output: ${error.message}`);
  process.exit(1);
}

/** Runs the CLI and returns the exit status. `args` are the arguments after `cli`. */
export async function runCli(args: readonly string[]): Promise<number> {
  process.stdout.on('error', exitOnOutputError);
  try {
    const options = parseCliOptions(args, { env: process.env, isTerminal: process.stdout.isTTY });
    if (options.showsPassword)
      terminal.warn(
        "Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.",
      );
    const usesDirectory = options.isDirectory && options.mode !== 'help' && options.mode !== 'version';
    return await (usesDirectory ? runOnDirectory(options) : runMode(options));
  } catch (error) {
    if (!(error instanceof UsageError || error instanceof CommandFailed || error instanceof LinkError)) throw error;
    terminal.warn(error.message);
    return 1;
  }
}

/** Waits while the directory's server is loading, and serves the directory if it has none. */
async function runOnDirectory(options: CliOptions): Promise<number> {
  const { connectToDirectory, DirectoryError } = await import('../../embedded/join/tool-connection.ts');
  for (let attempts = 0; attempts < LOCK_ATTEMPTS; await pause(RETRY_MS)) {
    const probe = await connectToDirectory(options.socket).catch(
      (error) => error instanceof DirectoryError && error.reason,
    );
    // Stay connected, because another CLI stops serving when its last visitor has left. `runMode` reports failures.
    if (typeof probe === 'object') return runMode(options).finally(() => probe.destroy());
    if (probe === 'loading') continue;
    if (probe !== 'no server') return runMode(options);
    const status = await (await import('./stopped-directory.ts')).whileServing(options.socket, () => runMode(options));
    if (status !== null) return status;
    attempts++;
  }
  throw new LinkError(`${options.socket} is in use by a server that does not answer, or by an older version.`);
}

async function runMode(options: CliOptions): Promise<number> {
  switch (options.mode) {
    case 'help':
      terminal.print(CLI_USAGE);
      return 0;
    case 'version':
      terminal.print(`skein cli ${SKEIN_VERSION} (redis-cli ${REDIS_VERSION})\n`);
      return 0;
  }
  if (options.asksPassword) options.password = await askPassword();
  if (options.mode === 'cluster') return runClusterCommand(options, terminal);
  const isInteractive = options.mode === 'command' && options.words.length === 0;
  const session = new ClientSession(options, terminal, isInteractive);
  if (isInteractive) {
    await session.connect();
    return runPrompt(session);
  }
  const { mode } = options;
  if (mode === 'command' || mode === 'eval') {
    // Connect silently. If this fails, running the command reconnects and reports the error.
    await session.connect(true);
    return runCommand(session, commandWords(options));
  }
  if (!(await session.connect())) return 1;
  if (mode === 'pipe') return pipeInput(session, process.stdin);
  if (mode === 'latency') await probeLatency(session);
  if (mode === 'scan') await listKeys(session);
  if (mode === 'bigkeys') await findBigKeys(session);
  return 0;
}

async function runCommand(session: ClientSession, words: readonly string[]): Promise<number> {
  if (words[0].toLowerCase() === 'help') {
    const help = await CommandHelp.load(session);
    session.console.print(help.text(words.slice(1)));
    return 0;
  }
  const done = await session.run(words, session.options.repeat);
  if (session.isSubscribed) await session.showMessages(new Promise(() => {}));
  return done ? 0 : 1;
}

/**
 * Returns the command given on the command line, with standard input (-x, -X) or the script file (--eval) substituted.
 */
function commandWords({ mode, words, stdinArgument, evalFile }: CliOptions): string[] {
  if (mode === 'eval') return evalWords(evalFile, words);
  if (stdinArgument === null) return words;
  const input = readFileSync(0).toString('latin1');
  if (stdinArgument.tag === null) return [...words, input];
  const index = words.indexOf(stdinArgument.tag);
  if (index < 0) throw new UsageError('Using -X option but stdin tag not match.');
  return words.with(index, input);
}

/** Returns the EVAL command for a script file and words of the form `key … , argument …`. */
function evalWords(file: string, words: readonly string[]): string[] {
  const comma = words.indexOf(',');
  const keys = comma < 0 ? words : words.slice(0, comma);
  const rest = comma < 0 ? [] : words.slice(comma + 1);
  return ['EVAL', scriptText(file), String(keys.length), ...keys, ...rest];
}

function scriptText(file: string): string {
  try {
    return fileText(readFileSync(file));
  } catch (error) {
    throw new UsageError(`Can't open file '${file}': ${systemReason(error as Error)}`);
  }
}
