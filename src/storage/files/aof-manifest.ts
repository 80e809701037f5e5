/**
 * The manifest of a shard's directory, in the syntax of the Redis 7 multi-part AOF. It lists the files that contain the
 * shard's data, in load order: an optional base file, then incremental files (*increments*).
 *
 *   file appendonly.aof.1.base.aof seq 1 type b
 *   file appendonly.aof.2.incr.aof seq 2 type i
 */
import { type Files, readWhole } from '../../env/files.ts';
import { DamageError } from './damage.ts';

/** The prefix of the guard line, which prevents Redis from starting in the directory (redis-guard.ts). */
export const GUARD_PREFIX = 'SKEIN:';

export interface ShardManifest {
  base: ManifestFile | null;
  /** The increments in order. Records are appended to the last one. */
  increments: ManifestFile[];
}

export interface ManifestFile {
  name: string;
  sequence: number;
}

/** The sequence number of the base and of the increment with which a data set is created. */
export const FIRST_SEQUENCE = 1;

/** Returns the name of a base that is an RDB file. */
export function rdbBaseFileName(prefix: string, sequence: number): string {
  return `${prefix}.${sequence}.base.rdb`;
}

/** Returns the name of an increment, such as `appendonly.aof.2.incr.aof`. */
export function incrementFileName(prefix: string, sequence: number): string {
  return `${prefix}.${sequence}.incr.aof`;
}

/** Returns the name of a shard's manifest. `prefix` is the setting appendfilename. */
export function manifestFileName(prefix: string): string {
  return `${prefix}.manifest`;
}

/** Returns true if this is the name of a base or an increment. */
export function isJournalFile(prefix: string, name: string): boolean {
  return name.startsWith(`${prefix}.`) && /^\d+\.(?:base|incr)\.(?:aof|rdb)$/.test(name.slice(prefix.length + 1));
}

/** Returns the content of a manifest file: the base first, then the increments. */
export function formatManifest({ base, increments }: ShardManifest): Buffer {
  const line = (file: ManifestFile, type: string): string =>
    `file ${quoteName(file.name)} seq ${file.sequence} type ${type}\n`;
  const text = (base === null ? '' : line(base, 'b')) + increments.map((file) => line(file, 'i')).join('');
  return Buffer.from(text, 'utf8');
}

/** Reads a manifest. Throws DamageError if it cannot be parsed, and system errors. For `ofRedis`, see parseManifest. */
export function readManifest(files: Files, path: string, ofRedis = false): ShardManifest {
  const content = readWhole(files, path);
  try {
    return parseManifest(content, ofRedis);
  } catch (error) {
    throw new DamageError(path, 0, (error as Error).message);
  }
}

/**
 * Parses a manifest. Errors give the line number and contain Redis's own message, because users search for it. With
 * `ofRedis`, it also accepts a manifest without an increment, and a guard line.
 */
export function parseManifest(content: Buffer, ofRedis = false): ShardManifest {
  const manifest: ShardManifest = { base: null, increments: [] };
  const lines = content.toString('utf8').split('\n');
  if (content.length === 0) throw new Error('Found an empty AOF manifest');
  if (lines.pop() !== '')
    throw new Error('its last line does not end with a newline: Invalid AOF manifest file format');
  lines.forEach((line, index) => {
    if (line.startsWith('#') || (ofRedis && index === 0 && line.startsWith(GUARD_PREFIX))) return;
    const errorText =
      line.length > MAX_LINE_LENGTH ? 'The AOF manifest file contains too long line' : addLine(manifest, line);
    if (errorText !== '') throw new Error(`line ${index + 1}: ${errorText}`);
  });
  if (manifest.increments.length === 0 && !ofRedis) throw new Error('it names no increment');
  return manifest;
}

/** Matches a manifest line: the known fields, optionally followed by name-value pairs from later versions. */
const LINE = /^file (\S+|"(?:[^"\\]|\\.)*") seq (\d{1,15}) type (\S+)(?: [^\s"]+ (?:[^\s"]+|"(?:[^"\\]|\\.)*"))*\r?$/;
const MAX_LINE_LENGTH = 1024;

function addLine(manifest: ShardManifest, line: string): string {
  const match = LINE.exec(line);
  if (match === null) return 'Invalid AOF manifest file format';
  const name = match[1].startsWith('"') ? unquoteName(match[1].slice(1, -1)) : match[1];
  if (/[/\\]/.test(name) || name === '' || name === '.' || name === '..') return `${name} is not the name of a file`;
  const file = { name, sequence: Number(match[2]) };
  switch (match[3]) {
    case 'b':
      if (manifest.base !== null) return 'Found duplicate base file information';
      manifest.base = file;
      return '';
    case 'i':
      if ((manifest.increments.at(-1)?.sequence ?? -1) >= file.sequence) return 'Found a non-monotonic sequence number';
      manifest.increments.push(file);
      return '';
    case 'h':
      return '';
  }
  return `Unknown AOF file type ${match[3]}`;
}

const ESCAPES: Readonly<Record<string, string>> = { '\n': 'n', '\r': 'r', '\t': 't', '\x07': 'a', '\b': 'b' };
const ESCAPED = new Map(Object.entries(ESCAPES).map(([char, letter]) => [letter, char]));

function quoteName(name: string): string {
  if (!/[\s"\\\p{Cc}]/u.test(name)) return name;
  return `"${name.replace(/["\\\n\r\t\b]/g, (char) => `\\${ESCAPES[char] ?? char}`)}"`;
}

function unquoteName(text: string): string {
  return text.replace(/\\(?:x([0-9a-fA-F]{2})|(.))/g, (_, code: string | undefined, char: string) =>
    code === undefined ? (ESCAPED.get(char) ?? char) : String.fromCharCode(Number.parseInt(code, 16)),
  );
}
