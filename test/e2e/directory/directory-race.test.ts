/**
 * Eight processes race to own one directory, and the owner is killed repeatedly. OWNER_KILLS sets the number of kills.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { bundleLibrary } from '../../../build/cached-build.ts';
import { pauseFor, TIMEOUT_MS, waitUntil } from '../../support/wait-until.ts';
import { CONTAINER, canUnshare, newDirectory, OWN_NETWORK, posingAs } from './surroundings.ts';

const OWNER_KILLS = Number(process.env['OWNER_KILLS'] ?? 8);
const NODE = process.execPath;
const COMMANDS = [
  [NODE],
  ...Array.from({ length: 4 }, () => ['unshare', ...CONTAINER, NODE]),
  ['unshare', ...OWN_NETWORK, NODE],
  ['unshare', ...OWN_NETWORK, NODE, ...posingAs('darwin')],
  ['unshare', ...CONTAINER, NODE, ...posingAs('darwin')],
];

class Race {
  readonly directory = newDirectory();
  readonly log = join(newDirectory(), 'log');
  /** The stderr output of processes that exited without being killed by the test. */
  readonly failures: string[] = [];
  readonly killed = new Set<string>();
  private readonly running: { name: string; child: ChildProcess }[] = [];
  private readonly ends: Promise<unknown>[] = [];
  private readonly library: string;

  constructor(library: string) {
    this.library = library;
    for (const path of [this.log, `${this.log}.refusals`]) writeFileSync(path, '');
    for (const place of COMMANDS.keys()) this.start(place);
    onTestFinished(() => this.end());
  }

  private start(place: number): void {
    const name = `${place}-${this.ends.length}`;
    const [program, ...options] = COMMANDS[place];
    const args = [...options, join(import.meta.dirname, 'contender.ts'), this.library, this.directory, this.log, name];
    const child = spawn(program, args, { stdio: ['pipe', 'ignore', 'pipe'] });
    let output = '';
    child.stderr!.on('data', (chunk) => (output += chunk));
    // Ignore write errors: a process may be killed before it reads its stdin.
    child.stdin!.on('error', () => {});
    child.on('close', () => this.killed.has(name) || this.failures.push(`${name}: ${output}`));
    this.ends.push(new Promise((resolve) => child.on('close', resolve)));
    this.running[place] = { name, child };
  }

  replace(place: number): void {
    this.kill(place);
    this.start(place);
  }

  private kill(place: number): void {
    this.killed.add(this.running[place].name);
    this.running[place].child.kill('SIGKILL');
  }

  /** Signals all processes to try to become the owner at the same time. */
  urge(): void {
    for (const { child } of this.running) child.stdin!.write('.');
  }

  /** Returns the acknowledged writes in their order. */
  writes(): { name: string; count: number }[] {
    const lines = readFileSync(this.log, 'latin1').split('\n').slice(0, -1);
    return lines.map((line) => ({ name: line.split(' ')[0], count: Number(line.split(' ')[1]) }));
  }

  /** Waits until a process that has not been killed logs a write. Returns that process's index in COMMANDS. */
  async nextOwner(): Promise<number> {
    let name = '';
    const hasOwner = (): boolean => {
      expect(this.failures).toEqual([]);
      this.urge();
      name = /(\S+) \d+\n$/.exec(readFileSync(this.log).subarray(-64).toString())?.[1] ?? '';
      return name !== '' && !this.killed.has(name);
    };
    await waitUntil('an owner', hasOwner, 4 * TIMEOUT_MS, 100);
    return Number.parseInt(name, 10);
  }

  async end(): Promise<void> {
    for (const place of COMMANDS.keys()) this.kill(place);
    await Promise.all(this.ends);
  }
}

test.skipIf(!canUnshare)('there are never two owners, and nothing acknowledged is lost', async () => {
  const race = new Race(await bundleLibrary());
  const winsByPlace = COMMANDS.map(() => 0);
  for (let kills = 0; kills < OWNER_KILLS; kills++) {
    const owner = await race.nextOwner();
    winsByPlace[owner]++;
    await pauseFor(Math.random() * 100);
    race.replace(owner);
    race.urge();
    if (kills % 2 === 0) continue;
    // Also kill a random process, which may be publishing its lock claim or recovering the data files.
    await pauseFor(Math.random() * 300);
    race.replace(Math.floor(Math.random() * COMMANDS.length));
  }
  await race.nextOwner();
  const kills = race.killed.size;
  await race.end();

  const writes = race.writes();
  const owners = writes.filter(({ name }, i) => name !== writes[i - 1]?.name).map(({ name }) => name);
  expect(owners.length, 'an owner has written again after another one').toBe(new Set(owners).size);
  expect(writes.filter(({ count }, i) => i > 0 && count <= writes[i - 1].count)).toEqual([]);
  // Claim files must not accumulate: each process publishes at most two, and those of killed processes are removed.
  expect(readdirSync(race.directory).length).toBeLessThan(3 * COMMANDS.length);
  const refusals = statSync(`${race.log}.refusals`).size;
  expect(refusals).toBeGreaterThan(0);
  console.log(
    `${kills} kills, ${owners.length} owners (${winsByPlace}), ${refusals} refusals, ${writes.length} writes`,
  );
});
