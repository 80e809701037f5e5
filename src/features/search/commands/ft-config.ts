/** FT.CONFIG: the settings of search under the names that they had before Redis 8. */
import { setSettings } from '../../../commands/server/config-command.ts';
import { configGet } from '../../../config/settings-config.ts';
import type { SettingsStore } from '../../../config/settings-store.ts';
import type { SettingName } from '../../../config/settings-table.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { globMatch } from '../../../storage/keyspace/patterns/glob.ts';
import { MAX_RESULTS } from '../search-settings.ts';

const MAX_WORD_BYTES = 100;

/** ON_TIMEOUT is no setting, because a query is always complete or fails. */
const OPTIONS: ReadonlyMap<string, SettingName | null> = new Map([
  ['CURSOR_MAX_IDLE', 'search-cursor-max-idle'],
  ['DEFAULT_DIALECT', 'search-default-dialect'],
  ['DEFAULT_SCORER', 'search-default-scorer'],
  ['MAXSEARCHRESULTS', 'search-max-search-results'],
  ['MINPREFIX', 'search-min-prefix'],
  ['ON_TIMEOUT', null],
  ['TIMEOUT', 'search-timeout'],
]);

function shownValue(settings: SettingsStore, setting: SettingName | null): string {
  return setting === null ? 'fail' : configGet(settings, [setting], globMatch)[0][1];
}

/** Replies with the options whose names fit a pattern: as pairs in RESP2, and as a map in RESP3. */
export function ftConfigGet({ server }: Session, args: Args, reply: ReplyWriter): void {
  const found = [...OPTIONS].filter(([name]) =>
    globMatch(args.buf, args.starts[2], args.ends[2], Buffer.from(name), 0, name.length, true),
  );
  if (reply.resp === 3) reply.map(found.length);
  else reply.array(found.length);
  for (const [name, setting] of found) {
    if (reply.resp === 2) reply.array(2);
    reply.bulkText(name);
    reply.bulkText(shownValue(server.settings, setting));
  }
}

export function ftConfigSet(session: Session, args: Args, reply: ReplyWriter): void {
  const setting = OPTIONS.get(args.textPrefix(2, MAX_WORD_BYTES).toUpperCase());
  const value = args.textPrefix(3, MAX_WORD_BYTES);
  if (setting === undefined) reply.error(`ERR Invalid option: Skein has ${[...OPTIONS.keys()].join(', ')}`);
  else if (setting !== null) {
    const isUnlimited = setting === 'search-max-search-results' && value === '-1';
    setSettings(session, [[setting, isUnlimited ? String(MAX_RESULTS) : value]], reply);
  } else if (args.equalsIgnoreCase(3, 'fail')) reply.ok();
  else reply.error('ERR ON_TIMEOUT can only be FAIL: Skein never returns a part of a result');
}
