/**
 * Passwords that come from files (`fileOf`), as containers and systemd hand them over. So they stand in no command line
 * and no configuration.
 */
import { resolve } from 'node:path';
import type { SettingValue } from './settings-codec.ts';
import { SETTINGS, type SettingName } from './settings-table.ts';
import { fileText, fromByteString } from './settings-words.ts';

/**
 * Sets each password in `values` whose file is named there. A relative path starts at `dir`. `readFile` throws like
 * fs.readFileSync. Returns an error for each file that cannot be used. The start must end then, because the server
 * would be open to everybody.
 */
export function readSecretFiles(
  values: Map<SettingName, SettingValue>,
  readFile: (path: string) => Uint8Array,
): string[] {
  const errors: string[] = [];
  const pathOf = (name: SettingName): string => fromByteString(values.get(name) as string);
  for (const { name, fileOf } of SETTINGS) {
    if (fileOf === undefined || values.get(name) === '') continue;
    const path = resolve(pathOf('dir'), pathOf(name));
    try {
      if (values.get(fileOf as SettingName) !== '') throw new Error(`${fileOf} is set, too`);
      values.set(fileOf as SettingName, onlyLine(fileText(readFile(path))));
    } catch (error) {
      errors.push(`'${name} ${path}' cannot be obeyed: ${(error as Error).message}`);
    }
  }
  return errors;
}

function onlyLine(text: string): string {
  const line = text.replace(/\r?\n$/, '');
  if (line === '') throw new Error('the file is empty');
  if (line.includes('\n')) throw new Error('the file has more than one line');
  return line;
}
