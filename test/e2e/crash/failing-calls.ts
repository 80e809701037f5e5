/** Makes a server's file system calls fail at random while a switch is on, like a full or faulty disk. */

import { existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ERRNO } from '../../../src/env/files.ts';
import type { Plant } from '../../support/planted-server.ts';

/**
 * Calls that modify the file system. Data syncs are listed separately in SYNCS, because a failed sync cannot be
 * retried.
 */
export const CHANGING = [
  'open',
  'writeAt',
  'writePartsAt',
  'truncate',
  'rename',
  'remove',
  'syncDirectory',
  'makeDirectory',
];
export const SYNCS = ['syncData'];

const WRAPPED = `
const failing = JSON.parse(process.env['FAILING_CALLS']);
const toss = (oneIn) => Math.floor(Math.random() * oneIn) === 0;
const asked = () => (fs.existsSync(failing.switch) ? JSON.parse(fs.readFileSync(failing.switch, 'latin1')) : { calls: [] });
function mayFail(name, call) {
  return (...args) => {
    const changes = name !== 'open' || args[1] === OPEN.create;
    const { calls, oneIn, error } = asked();
    if (!calls.includes(name) || !changes || !toss(oneIn)) return call(...args);
    if (name === 'writeAt' && args[3] > 1 && toss(2)) return call(args[0], args[1], args[2], args[3] >> 1, args[4]);
    fs.appendFileSync(failing.switch + '.count', '.');
    throw Object.assign(new Error(error + ': planted, ' + name), { errno: failing.errnos[error], code: error, syscall: name });
  };
}
export const systemFiles: Files = Object.fromEntries(
  Object.entries(soundFiles).map(([name, call]) => [name, mayFail(name, call)]),
) as any;
export const OWNER_ONLY =`;

const ERRNOS = { ENOSPC: ERRNO.ENOSPC, EIO: ERRNO.EIO };

/** Wraps the file system of the server (src/env/files.ts). */
const PLANTS: readonly Plant[] = [
  { file: 'src/env/files.ts', text: 'export const systemFiles: Files = {', replacement: 'const soundFiles: Files = {' },
  { file: 'src/env/files.ts', text: 'export const OWNER_ONLY =', replacement: WRAPPED },
];

export class FailingCalls {
  readonly plants = PLANTS;
  readonly env: Readonly<Record<string, string>>;
  private readonly directory = mkdtempSync(join(tmpdir(), 'skein-failing-'));
  private readonly path = join(this.directory, 'on');

  constructor() {
    this.env = { FAILING_CALLS: JSON.stringify({ errnos: ERRNOS, switch: this.path }) };
  }

  /** From now on one in `oneIn` of these calls fails. */
  begin(oneIn: number, calls: readonly string[], error: keyof typeof ERRNOS = 'ENOSPC'): void {
    writeFileSync(`${this.path}.new`, JSON.stringify({ oneIn, calls, error }));
    renameSync(`${this.path}.new`, this.path);
  }

  end(): void {
    rmSync(this.path, { force: true });
  }

  /** Returns how many calls have failed since the last call of this method. */
  takeCount(): number {
    const path = `${this.path}.count`;
    if (!existsSync(path)) return 0;
    const count = readFileSync(path).length;
    rmSync(path, { force: true });
    return count;
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}
