/**
 * In-memory files that guarantee no more than POSIX. On power loss, any subset of the unsynced changes survives: single
 * sectors of writes, truncations, and renames.
 */
import { basename, dirname } from 'node:path';
import { type Files, OPEN } from '../../../../src/env/files.ts';

/** Sectors are small so that even short log entries can be torn. */
const SECTOR_BYTES = 24;

/** A value, and the changes to it since its last sync. Each change is a function that returns a new value. */
class Unsynced<T> {
  value: T;
  private synced: T;
  private changes: ((value: T) => T)[] = [];
  private hasForgotten = false;

  constructor(value: T) {
    this.value = this.synced = value;
  }

  change(change: (value: T) => T): void {
    this.changes.push(change);
    this.value = change(this.value);
  }

  sync(): void {
    this.synced = this.hasForgotten ? this.changes.reduce((value, change) => change(value), this.synced) : this.value;
    this.changes = [];
  }

  /** Drops the pending changes: they stay visible to reads, but no later sync makes them durable. */
  forgetChanges(): void {
    this.changes = [];
    this.hasForgotten = true;
  }

  losePower(survives: () => boolean): void {
    this.value = this.changes.filter(survives).reduce((value, change) => change(value), this.synced);
    this.hasForgotten = false;
    this.sync();
  }
}

class File extends Unsynced<Buffer> {}
class Directory extends Unsynced<Readonly<Record<string, File | Directory | undefined>>> {}

function systemError(code: string): Error {
  return Object.assign(new Error(code), { code });
}

export class ReorderingFiles implements Files {
  readonly readAheadBytes = () => 4096;
  /** The number of modifying calls that may still succeed. Below 0 the process counts as dead, and the calls throw. */
  callsLeft = Number.POSITIVE_INFINITY;
  /** Writes fail with ENOSPC after this many more sectors. */
  sectorsLeft = Number.POSITIVE_INFINITY;
  /** The next data sync fails with ENOSPC, and as on Linux, its pages count as clean afterwards. */
  failsNextSync = false;
  private readonly root = new Directory({});
  private readonly opened: File[] = [];

  losePower(survives: () => boolean, entry: File | Directory = this.root): void {
    entry.losePower(survives);
    if (entry instanceof Directory)
      for (const child of Object.values(entry.value)) if (child) this.losePower(survives, child);
  }

  private count(): void {
    if (--this.callsLeft < 0) throw systemError('EIO');
  }

  private find(path: string): File | Directory | undefined {
    return path === '/' ? this.root : (this.find(dirname(path)) as Directory | undefined)?.value[basename(path)];
  }

  private name(path: string, entry: File | Directory | undefined, oldPath = path): void {
    this.count();
    const change = { [basename(oldPath)]: undefined, [basename(path)]: entry };
    (this.find(dirname(path)) as Directory).change((names) => ({ ...names, ...change }));
  }

  open(path: string, mode: number): number {
    if (this.exists(path) === (mode === OPEN.create)) throw systemError(this.exists(path) ? 'EEXIST' : 'ENOENT');
    if (mode === OPEN.create) this.name(path, new File(Buffer.alloc(0)));
    return this.opened.push(this.find(path) as File) - 1;
  }

  close(fd: number): void {
    delete this.opened[fd];
  }

  size(fd: number): number {
    return this.opened[fd].value.length;
  }

  readAt(fd: number, buf: Uint8Array, offset: number, length: number, position: number): number {
    return this.opened[fd].value.subarray(position, position + length).copy(buf, offset);
  }

  writeAt(fd: number, buf: Uint8Array, offset: number, length: number, position: number): number {
    return this.writePartsAt(fd, [buf.subarray(offset, offset + length)], position);
  }

  writePartsAt(fd: number, parts: Uint8Array[], position: number): number {
    this.count();
    const bytes = Buffer.concat(parts);
    for (let done = 0; done < bytes.length;) {
      if (this.sectorsLeft-- <= 0) throw systemError('ENOSPC');
      const at = position + done;
      const sector = bytes.subarray(done, done + SECTOR_BYTES - (at % SECTOR_BYTES));
      const end = at + sector.length;
      this.opened[fd].change((old) => Buffer.concat([old], Math.max(old.length, end)).fill(sector, at, end));
      done += sector.length;
    }
    return bytes.length;
  }

  truncate(fd: number, bytes: number): void {
    this.count();
    this.opened[fd].change((old) => old.subarray(0, bytes));
  }

  syncData(fd: number): void {
    this.count();
    if (this.failsNextSync) {
      this.failsNextSync = false;
      this.opened[fd].forgetChanges();
      throw Object.assign(systemError('ENOSPC'), { syscall: 'fdatasync' });
    }
    this.opened[fd].sync();
  }

  syncDirectory(path: string): void {
    this.count();
    this.find(path)!.sync();
  }

  /** Renames a file within one directory. */
  rename(from: string, to: string): void {
    this.name(to, this.find(from), from);
  }

  link(from: string, to: string): void {
    this.name(to, this.find(from));
  }

  remove(path: string): void {
    if (this.exists(path)) this.name(path, undefined);
  }

  removeDirectory(path: string): void {
    this.remove(path);
  }

  isLinkOrMount = () => false;

  exists(path: string): boolean {
    return this.find(path) !== undefined;
  }

  list(path: string): string[] {
    return Object.keys(this.find(path)?.value ?? {}).filter((name) => this.exists(`${path}/${name}`));
  }

  makeDirectory(path: string): void {
    if (!this.exists(path)) this.name(path, new Directory({}));
  }
}
