/** One measurement: redis-benchmark against one server, with the CPU time that the server used. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { type Contender, cpuMicros } from './compare-servers.ts';

export interface Load {
  /** A test of redis-benchmark, or the name of `command`. */
  readonly operation: string;
  /**
   * The command to send, if it is no such test. `__rand_int__` is replaced by 12 digits, a random number below `keys`.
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
 * Runs redis-benchmark once. The keys are `key:` + 12 digits, 16 bytes, drawn at random from `load.keys`. `connection`:
 * further options for it, such as another port.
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
  if (!row) throw new Error(`redis-benchmark said nothing about ${contender.name}`);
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
