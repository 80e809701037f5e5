/** The directory of the graph cache, with one file for each saved graph. */

import { dirname, join } from 'node:path';
import { OPEN } from '../../../env/files.ts';
import type { Host } from '../../../env/host.ts';
import { DamagedGraphError, GraphFile } from './graph-file.ts';

const SUFFIX = { complete: '.graph', temporary: '.tmp' } as const;
/** The cache leaves this much disk space free for the AOF and for snapshots, whose failure would stop writes. */
const MIN_FREE_BYTES = 256 * 2 ** 20;

/** A complete graph file, with its size and its header (graph-file.ts). */
export interface SavedGraph {
  readonly path: string;
  readonly bytes: number;
  readonly header: Int32Array;
}

/** The disk has too little free space for a file. */
export class NoSpaceError extends Error {}

/** Lists, reads and creates the files of the cache. All methods throw system errors. */
export class CacheDirectory {
  readonly path: string;
  private readonly host: Pick<Host, 'files' | 'random'>;
  private readonly model: string;

  /** The directory is created with the first file, and inherits the owner and mode of the directory `model`. */
  constructor(host: Pick<Host, 'files' | 'random'>, path: string, model: string) {
    this.host = host;
    this.path = path;
    this.model = model;
  }

  /** Returns the paths of the complete files, or of the temporary files that an interrupted save has left. */
  list(kind: keyof typeof SUFFIX): string[] {
    const names = this.host.files.list(this.path).filter((name) => name.endsWith(SUFFIX[kind]));
    return names.map((name) => join(this.path, name));
  }

  /** Opens a file, reads its header and calls `use`. Throws DamagedGraphError. */
  async read<Result>(path: string, use: (file: GraphFile, saved: SavedGraph) => Promise<Result>): Promise<Result> {
    const { files } = this.host;
    // Opening a FIFO would block the acceptor until another process opens it for writing.
    if (!files.status(path).isFile()) throw new DamagedGraphError('it is not a regular file');
    const fd = files.open(path, OPEN.read);
    try {
      const file = new GraphFile(files.inPool, fd);
      return await use(file, { path, bytes: files.size(fd), header: await file.readHeader() });
    } finally {
      files.close(fd);
    }
  }

  /**
   * Creates a file of about `bytes` bytes. `fill` writes the frames and returns the header. The file is renamed to its
   * final name only when it is complete. Throws NoSpaceError.
   */
  async create(bytes: number, fill: (file: GraphFile) => Promise<Int32Array>): Promise<SavedGraph> {
    const { files, random } = this.host;
    // This also fails if the data directory was removed, which the cache must not create again.
    const { freeBytes } = files.space(dirname(this.path));
    if (freeBytes < 2 * bytes + MIN_FREE_BYTES) throw new NoSpaceError('the disk is almost full');
    files.makeDirectory(this.path, { model: this.model });
    const stem = join(this.path, random.hex(8));
    const [temporary, path] = [stem + SUFFIX.temporary, stem + SUFFIX.complete];
    try {
      const fd = files.open(temporary, OPEN.create, { model: path });
      const file = new GraphFile(files.inPool, fd);
      let header: Int32Array;
      try {
        header = await fill(file);
      } finally {
        files.close(fd);
      }
      files.rename(temporary, path);
      return { path, bytes: file.position, header };
    } finally {
      files.remove(temporary);
    }
  }
}
