/** What all subcommands share: their output is complete, whatever its reader does. */
import { blockWhenFull } from '../server/net/node-internals/blocking-streams.ts';

/**
 * Runs a subcommand, and returns its exit status once its output is written. A reader that pauses makes the subcommand
 * wait. A reader that closes the pipe early, such as `head`, does not interrupt the work.
 */
export async function runTool(run: () => Promise<number>): Promise<number> {
  const streams = [process.stdout, process.stderr];
  const errors: NodeJS.ErrnoException[] = [];
  streams.forEach(blockWhenFull);
  process.stdout.on('error', (error) => (errors[0] ??= error));
  process.stderr.on('error', () => {});
  const status = await run();
  await written(process.stdout);
  const isLost = errors.length > 0 && errors[0].code !== 'EPIPE';
  if (isLost) process.stderr.write(`Cannot write to standard output: ${errors[0].message}\n`);
  await written(process.stderr);
  return isLost ? status || 1 : status;
}

/** Resolves when all earlier writes have ended, and their errors have been emitted. */
function written(stream: NodeJS.WriteStream): Promise<void> {
  return new Promise((resolve) => stream.write('', () => setImmediate(resolve)));
}
