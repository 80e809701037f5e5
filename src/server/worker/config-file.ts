/** Implements CONFIG REWRITE. The file is replaced atomically, so a crash leaves either the old or the new version. */
import { rewriteConfig } from '../../config/settings-rewrite.ts';
import type { SettingValues } from '../../config/settings-store.ts';
import type { SettingName } from '../../config/settings-table.ts';
import { fileText } from '../../config/typed-files.ts';
import { type FileSystem, replaceSettingsFile } from '../../env/file-system.ts';

/** Rewrites the config file as `rewriteConfig` does. Returns null, or the error reply. */
export function rewriteConfigFile(
  files: FileSystem,
  path: string,
  values: SettingValues,
  forced: readonly SettingName[],
): string | null {
  if (path === '') return 'ERR The server is running without a config file';
  try {
    const text = rewriteConfig(fileText(files.readToEnd(path)), values, forced);
    replaceSettingsFile(files, path, Buffer.from(text, 'latin1'));
    return null;
  } catch (error) {
    return `ERR Rewriting config file: ${(error as Error).message}`;
  }
}
