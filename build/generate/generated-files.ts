/** The files that `npm run generate` writes. test/tidy checks that the committed versions are up to date. */
import { commandTypes } from './command-types.ts';
import { settingsDocument } from './settings-doc.ts';
import { settingsTypes } from './settings-types.ts';

/** Maps each path, relative to the project directory, to a function that returns the text before formatting. */
export const GENERATED_FILES: Readonly<Record<string, () => string>> = {
  'skein.conf': settingsDocument,
  'src/embedded/server-settings.ts': settingsTypes,
  'src/embedded/db/db-commands.ts': commandTypes,
};
