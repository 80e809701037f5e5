/**
 * The production store on in-memory files. A crash is a process kill, or a power loss that keeps any part of the
 * unsynced data.
 */
import { type Files, readWhole, writeSynced } from '../../../src/env/files.ts';
import type { DiskState, RegionStore } from '../../../src/features/raft/region-ports.ts';
import { FileStore } from '../../../src/features/raft/store/file-store.ts';
import { regionDirectory, storedRegions } from '../../../src/features/raft/store/node-identity.ts';
import { blockingDisk, type StoreDisk } from '../../../src/features/raft/store/store-disk.ts';
import { ReorderingFiles } from '../../unit/features/raft/reordering-files.ts';
import type { SimulatedProcess } from './simulated-process.ts';
import { type Disk, diskError } from './simulation-parts.ts';

const DIRECTORY = '/raft';
const SEGMENT_BYTES = 700;
const SEAL_MS = 300;
const READING_CALLS = new Set(['size', 'readAt', 'exists', 'list', 'close', 'open']);

export class RealDisk implements Disk {
  state: DiskState = 'ok';
  private readonly medium: ReorderingFiles;
  /** A proxy for `medium` that injects this process's crashes and disk errors into each call. */
  private readonly files: Files & Pick<StoreDisk, 'link'>;
  private readonly stores: FileStore[] = [];
  private process: SimulatedProcess | null = null;

  constructor(medium = new ReorderingFiles()) {
    this.medium = medium;
    medium.sectorsLeft = Infinity;
    medium.makeDirectory(DIRECTORY);
    medium.syncDirectory('/');
    this.files = new Proxy(medium, {
      get:
        (_, name: keyof Files) =>
        (...args: unknown[]) => {
          this.beforeCall(name);
          return Reflect.apply(medium[name], medium, args);
        },
    });
  }

  regions(): number[] {
    return this.files.exists(regionDirectory(DIRECTORY, 0)) ? storedRegions(this.files, DIRECTORY) : [];
  }

  open(region: number, process: SimulatedProcess): RegionStore {
    this.process = process;
    return (this.stores[region] ??= this.openStore(region, process));
  }

  readFile(path: string): Buffer {
    return readWhole(this.files, path);
  }

  writeFile(path: string, bytes: Buffer): void {
    writeSynced(this.files, path, bytes);
  }

  afterCrash({ time }: SimulatedProcess): Disk {
    const surviving = time.pick([0, 0.5, 0.9]);
    if (time.chance(0.7)) this.medium.losePower(() => time.chance(surviving));
    return new RealDisk(this.medium);
  }

  private openStore(region: number, process: SimulatedProcess): FileStore {
    const blocking = blockingDisk(this.files, this.files.link);
    const sync: StoreDisk['sync'] = (...args) =>
      process.work(process.group.conditions.syncMs, () => blocking.sync(...args));
    const parts = {
      disk: { ...blocking, sync },
      directory: DIRECTORY,
      salt: process.id,
      segmentBytes: () => SEGMENT_BYTES,
    };
    const store = new FileStore(parts, region);
    const seal = (): void => {
      store.seal();
      process.after(SEAL_MS, seal);
    };
    process.after(SEAL_MS, seal);
    return store;
  }

  private beforeCall(name: string): void {
    const { process, medium, state } = this;
    const changes = !READING_CALLS.has(name);
    if (changes && process?.time.chance(0.4)) process.diskStep();
    if (process?.isUp === false || (changes && state === 'failed')) throw diskError('failed');
    medium.sectorsLeft = state === 'full' ? process!.time.below(3) : Infinity;
  }
}
