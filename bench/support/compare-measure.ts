/** One measurement: redis-benchmark against one server, with the CPU time that the server used. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type Contender, cpuMicros } from './compare-servers.ts';

export interface Load {
  /** The name of a built-in redis-benchmark test (`-t`), or a label if `command` is set. */
  readonly operation: string;
  /**
   * A custom command to send instead of a built-in test. `__rand_int__` is replaced by a random 12-digit number below
   * `keys`.
   */
  readonly command?: readonly string[];
  readonly pipeline: number;
  readonly clients: number;
  readonly requests: number;
  readonly keys: number;
  readonly valueBytes: number;
}

export interface Sample {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** CPU microseconds of the server process per command. */
  readonly cpuMicros: number;
}

const run = promisify(execFile);

/**
 * Runs redis-benchmark once. Each key is `key:` plus a random 12-digit number below `load.keys`, 16 bytes in total.
 * `connection` contains additional redis-benchmark options, such as another port.
 */
export async function measure(
  contender: Contender,
  load: Load,
  connection: readonly (string | number)[] = [],
): Promise<Sample> {
  const { pid } = contender.process;
  const before = cpuMicros(pid);
  const { stdout } = await run('redis-benchmark', benchmarkArguments(contender, load, connection));
  const spent = cpuMicros(pid) - before;
  const [header, row] = stdout.trim().split('\n').map(csvFields);
  if (!row) throw new Error(`redis-benchmark printed no result for ${contender.name}`);
  const field = (name: string) => Number(row[header.indexOf(name)]);
  return {
    perSecond: field('rps'),
    p50Ms: field('p50_latency_ms'),
    p99Ms: field('p99_latency_ms'),
    cpuMicros: spent / load.requests,
  };
}

/** Returns the command line of redis-benchmark. See `measure` for `connection`. */
export function benchmarkArguments(
  { process: { port } }: Contender,
  load: Load,
  connection: readonly (string | number)[],
): string[] {
  return [
    ...['-p', String(port), '-n', String(load.requests), '-c', String(load.clients)],
    ...['-P', String(load.pipeline), '-r', String(load.keys), '-d', String(load.valueBytes), '--csv'],
    ...['--precision', '3', ...connection.map(String)],
    ...(load.command ?? ['-t', load.operation]),
  ];
}

function csvFields(line: string): string[] {
  return line.split(',').map((field) => field.replaceAll('"', ''));
}
