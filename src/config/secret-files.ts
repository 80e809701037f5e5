/**
 * Reads passwords from files (`SettingOptions.fileOf`), which is how containers and systemd provide secrets. This keeps
 * passwords out of the command line and the configuration file.
 */
import { resolve } from 'node:path';
import type { SettingValue } from './settings-codec.ts';
import { SETTINGS, type SettingName } from './settings-table.ts';
import { fromByteString } from './settings-words.ts';
import { passwordIn } from './typed-files.ts';

/**
 * For each password file configured in `values`, reads the file and stores the password in `values`. Relative paths are
 * resolved against `dir`. `readFile` throws like fs.readFileSync. Returns an error message for each unusable file. The
 * caller must then abort startup, because the server would otherwise run without a password.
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
      if (values.get(fileOf as SettingName) !== '') throw new Error(`${fileOf} is also set`);
      const password = passwordIn(readFile(path));
      if (password === '') throw new Error('the file is empty');
      values.set(fileOf as SettingName, password);
    } catch (error) {
      errors.push(`'${name} ${path}' cannot be applied: ${(error as Error).message}`);
    }
  }
  return errors;
}
