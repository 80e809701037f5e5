/**
 * Each RDB file that a save completes has exactly the data of the instant at which the save has captured the shards. A
 * restart reads only the last of these files, and only without an AOF.
 */
import { SAVE } from '../../../../src/engine/stats/save-state.ts';
import { type Cut, Snapshots } from '../../../../src/server/persistence/snapshots.ts';
import { DamageError } from '../../../../src/storage/files/damage.ts';
import { rdbLoadSteps } from '../../../../src/storage/files/rdb/rdb-load.ts';
import { InProcess } from '../../../unit/commands/in-process.ts';
import { filesWith } from '../../../unit/storage/files/rdb/rdb-in-process.ts';
import type { Run } from '../run.ts';
import type { Life } from '../server.ts';
import type { File } from '../world/disk.ts';
import { describeDifference } from './copies.ts';
import type { State } from './values.ts';

/** Reading all keys twice is costly, and with a save point a server saves every second. */
const MAX_SAVES_PER_ROUND = 5;

interface Save {
  readonly life: Life;
  readonly state: State;
  /** The file, once it is complete. */
  bytes?: Buffer;
}

let active: SavedFiles | null = null;
const reader = new InProcess({ journalled: false });

export class SavedFiles {
  /** True while a save begins, as opposed to a rewrite or a synchronization. */
  isSaving = false;
  private readonly run: Run;
  private readonly saves = new Map<Cut, Save>();

  constructor(run: Run) {
    this.run = run;
  }

  /** Observes the saves while `run` runs. */
  during(run: () => void): void {
    active = this;
    try {
      run();
    } finally {
      active = null;
    }
  }

  /** Checks the files that were completed since the last call. */
  check(): void {
    const { run } = this;
    for (const { life, state, bytes } of this.saves.values()) {
      if (bytes === undefined) continue;
      const fail = (text: string, keys: string[] = []): void =>
        run.history.fail('saved file', `a file that ${life.server.name} has saved ${text}`, keys);
      try {
        const difference = describeDifference(run, state, this.read(bytes), () => true);
        if (difference === null) run.history.reach('a saved file has the data of its instant');
        else fail(`has ${difference.id} as\n  ${difference.had}\ninstead of\n  ${difference.wanted}`, [difference.id]);
      } catch (error) {
        if (!(error instanceof DamageError)) throw error;
        fail(`is damaged: ${error.message}`);
      }
    }
    this.saves.clear();
  }

  // ---- called by the hooks

  /** Reads the data of the running process, unless this round has had enough saves. */
  capture(): Save | null {
    const { probe } = this.run;
    const life = probe.currentLife();
    return life !== null && this.saves.size < MAX_SAVES_PER_ROUND ? { life, state: probe.readAll(life) } : null;
  }

  onCut(cut: Cut, save: Save): void {
    this.saves.set(cut, save);
  }

  onWritten(cut: Cut, path: string): void {
    const save = this.saves.get(cut);
    // FLUSHALL replaces the file at once.
    if (save === undefined || save.life.acceptor!.saves[SAVE.superseded] !== 0) return;
    const file = save.life.server.machine.disk.find(path) as File | undefined;
    save.bytes = Buffer.from(file?.content.view() ?? []);
  }

  private read(bytes: Buffer): State {
    const { spaces, latches, shardOfSlot } = reader.access;
    const target = { spaces, latches, shardOfSlot, hasher: spaces[0].hasher, owns: () => true, nowMs: 0, clockMs: 0 };
    reader.run('FLUSHALL', 'SYNC');
    while (spaces[0].hasDropped) spaces[0].freeDropped(1e6);
    Array.from(rdbLoadSteps('directory/dump.rdb', { ...target, files: filesWith(bytes), library() {}, progress() {} }));
    return this.run.probe.values.readAll(spaces);
  }
}

// ---- the hooks

const { prototype } = Snapshots;
const { save, cut, write } = prototype;
prototype.save = function (this: Snapshots, ...args) {
  active!.isSaving = true;
  const result = save.apply(this, args);
  active!.isSaving = false;
  return result;
};
prototype.cut = async function (this: Snapshots, also, ...rest) {
  const watch = active!;
  const { isSaving } = watch;
  let captured: Save | null = null;
  const capturing = (): boolean => {
    const agrees = also();
    if (agrees && isSaving) captured = watch.capture();
    return agrees;
  };
  const result = await cut.call(this, capturing, ...rest);
  if (captured !== null) watch.onCut(result!, captured);
  return result;
};
prototype.write = async function (this: Snapshots, point, files, ...rest) {
  const watch = active!;
  const result = await write.call(this, point, files, ...rest);
  const [file] = files;
  if (result.errorText === '' && file !== undefined && 'finalName' in file)
    watch.onWritten(point, `${file.directory}/${file.finalName}`);
  return result;
};
