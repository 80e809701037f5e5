/** Runs the cases of large-values/ and checks that no command takes superlinear time on a large value. */
import { afterAll, describe, expect, it } from 'vitest';
import type { Command } from '../../../src/engine/api/command.ts';
import { COMMANDS } from '../../../src/features/list.ts';
import { InProcess } from './in-process.ts';
import { encode, type LargeCase, type LargeGroup } from './large-values/large-case.ts';
import { LARGE_GROUPS, WITHOUT_CASE } from './large-values/large-cases.ts';

/** This exceeds the sizes up to which commands reuse their scratch memory, so buffers have to grow on every run. */
const ELEMENTS = 70_000;
/**
 * A command that uses less CPU time per element than this, in microseconds, passes at once. A quadratic command needs
 * 35 microseconds even at one nanosecond per step. A command above this bound fails only if its time also grows faster
 * than MAX_GROWTH in every try, so a slow machine alone causes no failure.
 */
const UNSUSPICIOUS_MICROS = 20;
/** Four times the elements may take at most this many times as long. The factor is 4 if linear and 16 if quadratic. */
const MAX_GROWTH = 9;
const TRIES = 3;

function needsCase(command: Command): boolean {
  return !command.isContainer && command.spec.complexity !== 'O(1)';
}

describe('commands that are not O(1)', () => {
  const withCase = new Set(LARGE_GROUPS.flatMap((group) => group.cases.map((one) => one.command)));
  const hasReason = (name: string) => name in WITHOUT_CASE || name.split('|')[0] in WITHOUT_CASE;

  it('have a case on a large value, or a written reason', () => {
    const without = COMMANDS.byId.filter((command) => needsCase(command) && !withCase.has(command.fullName));
    expect(without.map((command) => command.fullName).filter((name) => !hasReason(name))).toEqual([]);
  });

  it('are listed in the cases and exemptions only by names that exist in the command table', () => {
    const names = new Set(COMMANDS.byId.map((command) => command.fullName));
    expect([...withCase, ...Object.keys(WITHOUT_CASE)].filter((name) => !names.has(name))).toEqual([]);
  });
});

/** A server filled with the data of one LargeGroup. */
class LargeServer {
  private readonly server = new InProcess({ journalled: false });
  private readonly elements: number;

  constructor(group: LargeGroup, elements: number) {
    this.elements = elements;
    for (const command of group.fill(elements)) this.server.runFrame(this.server.session, encode(command));
  }

  /** Returns the CPU time of this thread in ms, which other processes do not affect. */
  measure(one: LargeCase): number {
    const session = this.server.connect();
    let last: Buffer = Buffer.alloc(0);
    for (const command of one.before?.(this.elements) ?? []) last = this.server.runFrame(session, encode(command));
    const payload = Buffer.from(last.subarray(last.indexOf('\n') + 1, -2));
    const frames = [...one.run(this.elements, payload)].map(encode);
    const before = process.threadCpuUsage();
    let reply: Buffer = Buffer.alloc(0);
    for (const frame of frames) reply = this.server.runFrame(session, frame);
    const { user, system } = process.threadCpuUsage(before);
    expect(reply.toString('latin1', 0, 100), one.command).not.toMatch(/^-/);
    return (user + system) / 1000;
  }
}

describe.each(LARGE_GROUPS)('$subject', (group) => {
  let large: LargeServer | null = null;
  let small: LargeServer | null = null;
  afterAll(() => {
    large = small = null;
  });

  it.each(group.cases.map((one) => [`${one.command} ${one.variant ?? ''}`.trim(), one] as const))('%s', (_, one) => {
    large ??= new LargeServer(group, ELEMENTS);
    let growth = 0;
    for (let tries = 0; tries < TRIES; tries++) {
      const ms = large.measure(one);
      if (ms * 1000 < ELEMENTS * UNSUSPICIOUS_MICROS) return;
      small ??= new LargeServer(group, ELEMENTS / 4);
      growth = ms / small.measure(one);
      if (growth < MAX_GROWTH) return;
    }
    expect(growth, 'times the time for four times the elements').toBeLessThan(MAX_GROWTH);
  });
});
