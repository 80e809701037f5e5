/**
 * In-memory files with faults that a test can inject: loss of unsynced data, a full disk, and I/O errors.
 * `afterPowerLoss` simulates a power loss. The test chooses how much of each file's unsynced data survives.
 */
import { ERRNO, type Files, OPEN } from '../../../../src/env/files.ts';

interface MemoryFile {
  bytes: Buffer;
  length: number;
  /** Content at the last sync. */
  synced: Buffer;
  /** True once the file's directory entry is on stable storage. */
  named: boolean;
}

function systemError(code: string, errno: number): Error {
  return Object.assign(new Error(code), { code, errno });
}

export class MemoryFiles implements Files {
  private files = new Map<string, MemoryFile>();
  private directories = new Set<string>();
  private readonly open_ = new Map<number, MemoryFile>();
  private nextFd = 3;
  /** Bytes that may still be written before ENOSPC. */
  capacity = Number.POSITIVE_INFINITY;
  /** The number of upcoming syncs that fail with EIO. */
  failSyncs = 0;
  /** The max number of bytes per write. */
  shortWrites = Number.POSITIVE_INFINITY;
  readAheadBytes = () => 1024 * 1024;
  isLinkOrMount = (_path: string) => false;
  syncs = 0;
  writes = 0;
  /** Called before each sync with the path. */
  onSync: (path: string) => void = () => {};
  /** Called before each rename. */
  onRename: () => void = () => {};

  open(path: string, mode: number): number {
    let file = this.files.get(path);
    if (mode === OPEN.create) {
      if (file !== undefined) throw systemError('EEXIST', -17);
      file = { bytes: Buffer.alloc(1024), length: 0, synced: Buffer.alloc(0), named: false };
      this.files.set(path, file);
    }
    if (file === undefined) throw systemError('ENOENT', -2);
    this.open_.set(this.nextFd, file);
    return this.nextFd++;
  }

  close(fd: number): void {
    if (!this.open_.delete(fd)) throw systemError('EBADF', -9);
  }

  size(fd: number): number {
    return this.file(fd).length;
  }

  readAt(fd: number, buf: Uint8Array, offset: number, length: number, position: number): number {
    const file = this.file(fd);
    const end = Math.min(file.length, position + length);
    if (end <= position) return 0;
    buf.set(file.bytes.subarray(position, end), offset);
    return end - position;
  }

  writeAt(fd: number, buf: Uint8Array, offset: number, length: number, position: number): number {
    const file = this.file(fd);
    this.writes++;
    const growth = Math.max(0, position + length - file.length);
    if (growth > this.capacity) {
      length -= growth - this.capacity;
      if (length <= 0) throw systemError('ENOSPC', ERRNO.ENOSPC);
    }
    length = Math.min(length, this.shortWrites);
    if (position + length > file.bytes.length) {
      const bytes = Buffer.alloc(2 * (position + length));
      file.bytes.copy(bytes, 0, 0, file.length);
      file.bytes = bytes;
    }
    file.bytes.set(buf.subarray(offset, offset + length), position);
    this.capacity -= Math.max(0, position + length - file.length);
    file.length = Math.max(file.length, position + length);
    return length;
  }

  writePartsAt(fd: number, parts: Uint8Array[], position: number): number {
    const all = Buffer.concat(parts);
    return this.writeAt(fd, all, 0, all.length, position);
  }

  truncate(fd: number, bytes: number): void {
    const file = this.file(fd);
    this.capacity += file.length - bytes;
    file.length = bytes;
  }

  syncData(fd: number): void {
    const file = this.file(fd);
    for (const [path, other] of this.files) if (other === file) this.onSync(path);
    if (this.failSyncs > 0) {
      this.failSyncs--;
      throw systemError('EIO', ERRNO.EIO);
    }
    this.syncs++;
    file.synced = Buffer.from(file.bytes.subarray(0, file.length));
  }

  syncDirectory(path: string): void {
    for (const [name, file] of this.files) if (name.startsWith(`${path}/`)) file.named = true;
  }

  rename(from: string, to: string): void {
    this.onRename();
    const file = this.files.get(from);
    if (file === undefined && this.exists(from)) {
      if (this.list(to).length > 0) throw systemError('ENOTEMPTY', -39);
      const moved = (path: string): string => (path.startsWith(`${from}/`) ? to + path.slice(from.length) : path);
      this.files = new Map([...this.files].map(([path, of]) => [moved(path), of]));
      this.directories = new Set([...this.directories].map((path) => (path === from ? to : moved(path))));
      return;
    }
    if (file === undefined) throw systemError('ENOENT', -2);
    this.files.delete(from);
    this.files.set(to, file);
  }

  remove(path: string): void {
    this.files.delete(path);
  }

  removeDirectory(path: string): void {
    for (const name of [...this.files.keys()]) if (name.startsWith(`${path}/`)) this.files.delete(name);
    for (const name of [...this.directories])
      if (name === path || name.startsWith(`${path}/`)) this.directories.delete(name);
  }

  exists(path: string): boolean {
    return this.files.has(path) || this.directories.has(path) || this.list(path).length > 0;
  }

  list(path: string): string[] {
    const names = new Set<string>();
    for (const name of [...this.files.keys(), ...this.directories])
      if (name.startsWith(`${path}/`)) names.add(name.slice(path.length + 1).split('/')[0]);
    return [...names];
  }

  makeDirectory(path: string): void {
    this.directories.add(path);
  }

  /** Content of a file, a copy. */
  content(path: string): Buffer {
    const file = this.files.get(path);
    if (file === undefined) throw new Error(`no file ${path}`);
    return Buffer.from(file.bytes.subarray(0, file.length));
  }

  setContent(path: string, content: Buffer): void {
    this.files.set(path, {
      bytes: Buffer.from(content),
      length: content.length,
      synced: Buffer.from(content),
      named: true,
    });
  }

  paths(): string[] {
    return [...this.files.keys()];
  }

  /** Returns an independent copy of all files. */
  clone(): MemoryFiles {
    const copy = new MemoryFiles();
    for (const path of this.paths()) copy.setContent(path, this.content(path));
    copy.directories = new Set(this.directories);
    return copy;
  }

  /**
   * Simulates a power loss. Every file keeps its synced bytes and `survive(path, unsynced)` of the bytes after them.
   */
  afterPowerLoss(survive: (path: string, unsynced: number) => number): MemoryFiles {
    const copy = new MemoryFiles();
    copy.directories = new Set(this.directories);
    for (const [path, file] of this.files) {
      if (!file.named) continue;
      const unsynced = Math.max(0, file.length - file.synced.length);
      const kept = unsynced === 0 ? 0 : survive(path, unsynced);
      const tail = file.bytes.subarray(file.synced.length, file.synced.length + kept);
      copy.setContent(path, Buffer.concat([file.synced, tail]));
    }
    return copy;
  }

  private file(fd: number): MemoryFile {
    const file = this.open_.get(fd);
    if (file === undefined) throw systemError('EBADF', -9);
    return file;
  }
}
