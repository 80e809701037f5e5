/**
 * The disk and page cache of one machine, with the guarantees of POSIX and no more. A file's content is durable after
 * its own sync, and a name after a sync of its directory. A power loss keeps an arbitrary part of the rest.
 */
import { constants } from 'node:os';
import { basename, dirname, resolve } from 'node:path/posix';
import type { SeededChoice } from '../../../e2e/differential/seeded-choice.ts';

const SECTOR_BYTES = 512;

/** Returns an error like those of Node.js's system calls. */
export function systemError(code: keyof typeof constants.errno, syscall: string, path = ''): Error {
  const message = `${code}: simulated, ${syscall}${path === '' ? '' : ` '${path}'`}`;
  return Object.assign(new Error(message), { code, errno: -constants.errno[code], syscall, path });
}

/** A growing array of bytes. */
class Content {
  private bytes = Buffer.alloc(0);
  size = 0;

  view(): Buffer {
    return this.bytes.subarray(0, this.size);
  }

  resize(size: number): void {
    if (size > this.bytes.length) this.bytes = Buffer.concat([this.view()], Math.max(size, 2 * this.bytes.length));
    if (size < this.size) this.bytes.fill(0, size, this.size);
    this.size = size;
  }

  /** Applies a change. Without bytes it is a truncation. */
  apply({ position, bytes }: Change): void {
    if (bytes === null) return this.resize(position);
    this.resize(Math.max(this.size, position + bytes.length));
    this.bytes.set(bytes, position);
  }
}

interface Change {
  readonly position: number;
  readonly bytes: Buffer | null;
}

export class File {
  readonly ino: number;
  mode = 0o600;
  /** The disk keeps no times. A drill sets this one to make a file newer than the others. */
  ctimeMs = 0;
  links = 0;
  descriptors = 0;
  content = new Content();
  private durable = new Content();
  private unsynced: Change[] = [];

  constructor(ino: number) {
    this.ino = ino;
  }

  get syncedContent(): Buffer {
    return this.durable.view();
  }

  change(change: Change): void {
    this.content.apply(change);
    this.unsynced.push(change);
  }

  sync(): void {
    for (const change of this.unsynced.splice(0)) this.durable.apply(change);
  }

  /** Drops the unsynced changes. As on Linux, they stay readable, but no later sync writes them, in any process. */
  failSync(): void {
    this.unsynced = [];
  }

  /** Keeps none of the unsynced changes, a prefix of them that ends in a torn write, or random sectors of them. */
  losePower(choice: SeededChoice): void {
    const { durable, unsynced } = this;
    const way = choice.one(['none', 'prefix', 'prefix', 'sectors']);
    const kept = unsynced.slice(0, way === 'none' ? 0 : choice.between(0, unsynced.length));
    const last = kept.at(-1);
    if (way === 'prefix' && last?.bytes)
      kept.splice(-1, 1, { ...last, bytes: last.bytes.subarray(0, choice.between(0, last.bytes.length)) });
    if (way === 'sectors') this.keepSectors(kept, choice);
    else for (const change of kept) durable.apply(change);
    this.unsynced = [];
    this.content = new Content();
    this.content.apply({ position: 0, bytes: durable.view() });
  }

  /** Each sector is written whole or not at all. */
  private keepSectors(changes: readonly Change[], choice: SeededChoice): void {
    const cached = new Content();
    for (const change of [{ position: 0, bytes: this.durable.view() }, ...changes]) cached.apply(change);
    this.durable.resize(cached.size);
    for (let position = 0; position < cached.size; position += SECTOR_BYTES)
      if (choice.chance(0.7))
        this.durable.apply({ position, bytes: cached.view().subarray(position, position + SECTOR_BYTES) });
  }
}

export class Directory {
  readonly ino: number;
  mode = 0o700;
  entries = new Map<string, Entry>();
  durable = new Map<string, Entry>();

  constructor(ino: number) {
    this.ino = ino;
  }
}

export type Entry = File | Directory;
type Naming = readonly [directory: Directory, name: string, entry: Entry | null];

/** An atomic change of one or two directories. */
interface NameChange {
  readonly namings: readonly Naming[];
  isSynced: boolean;
}

export class Disk {
  capacityBytes = 2 ** 34;
  /** The number of bytes by which files may still grow. */
  freeBytes = Number.POSITIVE_INFINITY;
  /** The locked names, each with the directory that had its lock file. The end of a process releases them. */
  readonly locks = new Map<string, Directory>();
  private inos = 1;
  private readonly root = new Directory(this.inos++);
  private nameChanges: NameChange[] = [];

  /** Returns the entry at an absolute path, or undefined. */
  find(path: string): Entry | undefined {
    let entry: Entry | undefined = this.root;
    for (const name of resolve('/', path).split('/'))
      if (name !== '') entry = entry instanceof Directory ? entry.entries.get(name) : undefined;
    return entry;
  }

  /** Works like `find`, but throws ENOENT. */
  get(path: string, syscall: string): Entry {
    const entry = this.find(path);
    if (entry === undefined) throw systemError('ENOENT', syscall, path);
    return entry;
  }

  directory(path: string, syscall: string): Directory {
    const entry = this.get(path, syscall);
    if (entry instanceof File) throw systemError('ENOTDIR', syscall, path);
    return entry;
  }

  createFile(path: string): File {
    return this.link(new File(this.inos++), path, 'open');
  }

  makeDirectory(path: string): void {
    if (this.find(path) instanceof Directory) return;
    this.makeDirectory(dirname(path));
    this.link(new Directory(this.inos++), path, 'mkdir');
  }

  link<Kind extends Entry>(entry: Kind, path: string, syscall: string): Kind {
    if (this.find(path) !== undefined) throw systemError('EEXIST', syscall, path);
    this.changeNames([this.naming(path, entry, syscall)]);
    return entry;
  }

  remove(path: string): void {
    const entry = this.find(path);
    if (entry instanceof Directory) for (const name of [...entry.entries.keys()]) this.remove(`${path}/${name}`);
    if (entry !== undefined) this.changeNames([this.naming(path, null, 'unlink')]);
  }

  rename(from: string, to: string): void {
    const [entry, old] = [this.get(from, 'rename'), this.find(to)];
    if (old === entry) return;
    if (old instanceof Directory && entry instanceof File) throw systemError('EISDIR', 'rename', to);
    if (old instanceof Directory && old.entries.size > 0) throw systemError('ENOTEMPTY', 'rename', to);
    this.changeNames([this.naming(to, entry, 'rename'), this.naming(from, null, 'rename')]);
  }

  /** Writes as many of the bytes as fit, and returns their number. Throws ENOSPC if none fits. */
  write(file: File, bytes: Uint8Array, position: number): number {
    const { size } = file.content;
    const length = Math.min(bytes.length, size + this.freeBytes - position);
    if (length <= 0 && bytes.length > 0) throw systemError('ENOSPC', 'write');
    file.change({ position, bytes: Buffer.from(bytes.subarray(0, length)) });
    this.freeBytes -= file.content.size - size;
    return length;
  }

  truncate(file: File, size: number): void {
    this.freeBytes += Math.max(file.content.size - size, 0);
    file.change({ position: size, bytes: null });
  }

  close(file: File): void {
    file.descriptors--;
    this.release(file);
  }

  syncDirectory(directory: Directory): void {
    for (const change of this.nameChanges) change.isSynced ||= change.namings.some(([one]) => one === directory);
    while (this.nameChanges[0]?.isSynced) makeDurable(this.nameChanges.shift()!);
  }

  /** Makes everything durable, as the kernel does in the background. */
  syncAll(): void {
    for (const change of this.nameChanges.splice(0)) makeDurable(change);
    for (const [, file] of this.files()) file.sync();
  }

  /** Keeps the synced changes of names, a prefix of the others, and a part of each file's unsynced changes. */
  losePower(choice: SeededChoice): void {
    const kept = choice.between(0, this.nameChanges.length);
    for (const [i, change] of this.nameChanges.splice(0).entries())
      if (i < kept || change.isSynced) makeDurable(change);
    const restore = (directory: Directory): void => {
      directory.entries = new Map(directory.durable);
      for (const entry of directory.entries.values()) if (entry instanceof Directory) restore(entry);
    };
    restore(this.root);
    const files = this.files().map(([, file]) => file);
    for (const file of new Set(files)) {
      file.losePower(choice);
      file.links = files.filter((other) => other === file).length;
    }
  }

  /** Returns the contents that any power loss keeps, of the files whose names it keeps. */
  syncedContents(directory = this.root): Buffer[] {
    const entries = new Map(directory.durable);
    for (const { namings } of this.nameChanges.filter(({ isSynced }) => isSynced))
      for (const [parent, name, entry] of namings) if (parent === directory) setEntry(entries, name, entry);
    return [...entries.values()].flatMap((one) =>
      one instanceof File ? [one.syncedContent] : this.syncedContents(one),
    );
  }

  /** Returns all files with their paths. */
  files(directory = this.root, path = ''): [string, File][] {
    return [...directory.entries].flatMap(([name, entry]): [string, File][] =>
      entry instanceof File ? [[`${path}/${name}`, entry]] : this.files(entry, `${path}/${name}`),
    );
  }

  private naming(path: string, entry: Entry | null, syscall: string): Naming {
    return [this.directory(dirname(path), syscall), basename(path), entry];
  }

  private changeNames(namings: readonly Naming[]): void {
    for (const [{ entries }, name, entry] of namings) {
      const old = entries.get(name);
      setEntry(entries, name, entry);
      if (entry instanceof File) entry.links++;
      if (!(old instanceof File)) continue;
      old.links--;
      this.release(old);
    }
    this.nameChanges.push({ namings, isSynced: false });
  }

  private release(file: File): void {
    if (file.links === 0 && file.descriptors === 0) this.freeBytes += file.content.size;
  }
}

function makeDurable({ namings }: NameChange): void {
  for (const [directory, name, entry] of namings) setEntry(directory.durable, name, entry);
}

function setEntry(entries: Map<string, Entry>, name: string, entry: Entry | null): void {
  if (entry === null) entries.delete(name);
  else entries.set(name, entry);
}
