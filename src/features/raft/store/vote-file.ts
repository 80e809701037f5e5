/**
 * Persists currentTerm and votedFor in two slots on different pages. The newer valid slot is used. An update allocates
 * no space, so a node with a full disk can still vote.
 *
 * An update writes one slot, syncs it, and then copies it to the other slot. So a torn write leaves the old vote
 * intact, and corruption of one slot loses nothing.
 */
import { crc32 } from 'node:zlib';
import { closeQuietly, type Files, OPEN, readWhole, writeAllParts, writeSynced } from '../../../env/files.ts';
import { NOBODY, type Vote } from '../core/raft-types.ts';
import { damage } from './store-disk.ts';

export const VOTE_FILE = 'vote';
const SLOT = { sum: 0, term: 4, votedFor: 10, bytes: 16 } as const;
const SLOT_DISTANCE = 4096;

function encodeSlot({ term, votedFor }: Vote): Buffer {
  const slot = Buffer.alloc(SLOT.bytes);
  slot.writeUIntLE(term, SLOT.term, 6);
  slot.writeUIntLE(votedFor, SLOT.votedFor, 6);
  slot.writeUInt32LE(crc32(slot.subarray(SLOT.term)), SLOT.sum);
  return slot;
}

function decodeSlot(slot: Buffer): Vote | null {
  if (slot.length < SLOT.bytes || slot.readUInt32LE(SLOT.sum) !== crc32(slot.subarray(SLOT.term))) return null;
  return { term: slot.readUIntLE(SLOT.term, 6), votedFor: slot.readUIntLE(SLOT.votedFor, 6) };
}

/** Returns a number that rises with each change of the vote, or -1 for an invalid slot. */
function rank(vote: Vote | null): number {
  return vote === null ? -1 : 2 * vote.term + Number(vote.votedFor !== NOBODY);
}

/** Returns the newer valid vote and the number of its slot. Throws DamageError. */
export function readVote(files: Files, directory: string): { vote: Vote; slot: number } {
  const path = `${directory}/${VOTE_FILE}`;
  if (!files.exists(path)) throw damage(path, 0, 'the file is missing');
  const bytes = readWhole(files, path);
  const votes = [0, SLOT_DISTANCE].map((at) => decodeSlot(bytes.subarray(at, at + SLOT.bytes)));
  const slot = Number(rank(votes[1]) > rank(votes[0]));
  const vote = votes[slot];
  if (vote === null) throw damage(path, 0, 'both checksums are wrong');
  return { vote, slot };
}

/**
 * Keeps the file open until `close`. The constructor throws DamageError if the file is missing or corrupt. `save`
 * blocks until the vote is on stable storage.
 */
export class VoteFile {
  vote: Vote;
  /** The slot that contains `vote` on stable storage. */
  private slot: number;
  private readonly files: Files;
  private readonly fd: number;

  static create(files: Files, directory: string): void {
    const slot = encodeSlot({ term: 0, votedFor: NOBODY });
    writeSynced(
      files,
      `${directory}/${VOTE_FILE}`,
      Buffer.concat([slot, Buffer.alloc(SLOT_DISTANCE - SLOT.bytes), slot]),
    );
  }

  constructor(files: Files, directory: string) {
    this.files = files;
    ({ vote: this.vote, slot: this.slot } = readVote(files, directory));
    this.fd = files.open(`${directory}/${VOTE_FILE}`, OPEN.update);
    files.syncData(this.fd);
    // Rewrite the vote: after a failed sync, the page cache can contain a vote that is not on disk and that no later
    // sync would write.
    this.save(this.vote);
  }

  save(vote: Vote): void {
    const { files, fd, slot } = this;
    const bytes = encodeSlot(vote);
    writeAllParts(files, fd, [bytes], (1 - slot) * SLOT_DISTANCE);
    files.syncData(fd);
    this.slot = 1 - slot;
    this.vote = vote;
    writeAllParts(files, fd, [bytes], slot * SLOT_DISTANCE);
  }

  close(): void {
    closeQuietly(this.files, this.fd);
  }
}
