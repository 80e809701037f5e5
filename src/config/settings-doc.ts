/**
 * Writes skein.conf from the settings table: `npx node src/config/settings-doc.ts > skein.conf`. A test checks that the committed file is up
 * to date.
 */
import type { Setting } from './setting.ts';
import { SETTING_THEMES } from './settings-table.ts';
import { fromByteString } from './settings-words.ts';

const WIDTH = 110;

const PREAMBLE = `# skein.conf: all settings of Skein with their defaults.
#
# Generated from src/config/settings-*.ts: do not edit. The format is that of redis.conf, and Skein also reads a redis.conf.
# Sizes: 1k = 1000, 1kb = 1024 bytes; also m, mb, g, gb. Each setting is a command line option too: --port 7000.
#
# Marks:
#   at start                 CONFIG SET cannot change it.
#   protected                CONFIG SET needs enable-protected-configs.
#   no effect yet            Accepted for compatibility, but ignored. The log names such settings if you change them.
#   refused: not built yet   Needs a feature that Skein does not have yet. Skein does not start with any value but the default.
`;

function wrapComment(text: string): string {
  const lines: string[] = [];
  let line = '#';
  // A phrase such as "0 = never" stays on one line.
  for (const word of text.split(/(?<! =) (?!=)/)) {
    if (line.length + 1 + word.length > WIDTH) {
      lines.push(line);
      line = '#';
    }
    line += ` ${word}`;
  }
  lines.push(line);
  return lines.join('\n');
}

function describe(setting: Setting): string {
  const { name, codec, defaultValue, defaultWithoutFile } = setting;
  const marks: string[] = [codec.accepts];
  if (setting.alias !== undefined) marks.push(`alias ${setting.alias}`);
  if (setting.atStart) marks.push('at start');
  if (setting.isProtected) marks.push('protected');
  if (setting.fileOnly) marks.push('not in CONFIG GET');
  if (setting.missingFeature !== undefined) marks.push('refused: not built yet');
  else if (!setting.implemented) marks.push('no effect yet');
  const lines = [wrapComment(setting.text), wrapComment(`(${marks.join('; ')})`)];
  if (defaultWithoutFile !== undefined)
    lines.push(wrapComment(`Default without a configuration file: ${codec.format(defaultWithoutFile)}`));
  const settings = codec.rewrite(defaultValue, defaultValue).map(({ words }) => `${name} ${words}`);
  // No line can say "not set", so such a setting is shown as a comment.
  const shown = settings.length === 0 ? [`# ${name} ${codec.format(defaultValue)}`.trimEnd()] : settings;
  return [...lines, ...shown].join('\n');
}

/** Returns the text of skein.conf. A server that reads it has Redis's defaults. */
export function settingsDocument(): string {
  const parts = [PREAMBLE];
  for (const { title, settings } of SETTING_THEMES) {
    parts.push(`\n${'#'.repeat(20)} ${title} ${'#'.repeat(20)}\n`);
    for (const setting of settings as readonly Setting[]) if (!setting.isHidden) parts.push(`\n${describe(setting)}\n`);
  }
  return fromByteString(parts.join(''));
}

if (import.meta.main) process.stdout.write(settingsDocument());
