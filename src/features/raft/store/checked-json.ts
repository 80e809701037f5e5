/** Small files of two lines: a value as JSON, and the CRC-32 of that line. */
import { crc32 } from 'node:zlib';
import { type Files, readWhole } from '../../../env/files.ts';
import { hex32 } from '../../../storage/files/checksum-text.ts';
import { damage } from './store-disk.ts';

function withSum(line: string): string {
  return `${line}\n${hex32(crc32(line))}\n`;
}

/** Returns the whole content of such a file, which `readCheckedJson` reads back. */
export function checkedJson(value: object): Buffer {
  return Buffer.from(withSum(JSON.stringify(value)));
}

/** Returns the value in the file, or null if there is no such file. Throws DamageError. */
export function readCheckedJson<T>(files: Files, path: string): T | null {
  if (!files.exists(path)) return null;
  const text = readWhole(files, path).toString();
  const [line] = text.split('\n', 1);
  if (text !== withSum(line)) throw damage(path, 0, 'the checksum is wrong');
  return JSON.parse(line) as T;
}
