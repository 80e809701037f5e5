/** FT.CONFIG, which exposes the search settings under the option names used before Redis 8. */
import { setSettings } from '../../../commands/server/config-command.ts';
import { moduleArgumentValue } from '../../../config/module-lines.ts';
import type { Session } from '../../../engine/api/session/session.ts';
import type { Args } from '../../../resp/args.ts';
import type { ReplyWriter } from '../../../resp/reply-writer.ts';
import { globMatch } from '../../../storage/keyspace/patterns/glob.ts';
import { SEARCH_SETTINGS } from '../search-settings.ts';

const MAX_WORD_BYTES = 100;

/** The implemented settings by their option name, and ON_TIMEOUT, which client libraries read. */
const OPTIONS = new Map(
  SEARCH_SETTINGS.filter(({ implemented, moduleArgument }) => implemented || moduleArgument === 'ON_TIMEOUT')
    .map((setting) => [setting.moduleArgument!, setting] as const)
    .sort(([a], [b]) => (a < b ? -1 : 1)),
);

/** Replies with the options whose names match a glob pattern: as pairs in RESP2, and as a map in RESP3. */
export function ftConfigGet({ server }: Session, args: Args, reply: ReplyWriter): void {
  const found = [...OPTIONS].filter(([name]) =>
    globMatch(args.buf, args.starts[2], args.ends[2], Buffer.from(name), 0, name.length, true),
  );
  if (reply.resp === 3) reply.map(found.length);
  else reply.array(found.length);
  for (const [name, setting] of found) {
    if (reply.resp === 2) reply.array(2);
    reply.bulkText(name);
    reply.bulkText(setting.codec.format(server.settings.value(setting.name)));
  }
}

export function ftConfigSet(session: Session, args: Args, reply: ReplyWriter): void {
  const setting = OPTIONS.get(args.textPrefix(2, MAX_WORD_BYTES).toUpperCase());
  const value = args.textPrefix(3, MAX_WORD_BYTES);
  if (setting === undefined) reply.error(`ERR Invalid option: Skein supports ${[...OPTIONS.keys()].join(', ')}`);
  else setSettings(session, [[setting.name, moduleArgumentValue(setting, value)]], reply);
}
