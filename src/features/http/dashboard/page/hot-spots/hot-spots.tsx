/** The Hot spots view: the top keys by CPU time, traffic and memory, the memory by key prefix, and the slow log. */

import type { Session } from '../login-session.ts';
import { SAMPLE_COMMANDS } from '../overview/compression-card.tsx';
import { usePermittedApi } from '../permitted-api.ts';
import { usePermittedCommands } from '../permitted-commands.ts';
import { BigKeysCard } from './big-keys-card.tsx';
import { HotKeysCard } from './hot-keys-card.tsx';
import { PrefixMemoryCard } from './prefix-memory-card.tsx';
import { SlowCommandsCard } from './slow-commands-card.tsx';

/**
 * Shows the cards that the user has the permissions for. The search for big keys belongs to the session, so it
 * continues while other views are shown.
 */
export function HotSpots({ session }: { session: Session }) {
  const api = usePermittedApi(session.api);
  const commands = usePermittedCommands();
  const may = (...names: readonly string[]) => names.every((name) => commands.has(name));
  const cards = [
    may('hotkeys|get') && <HotKeysCard key="hot" api={api} mayTrack={may('hotkeys|start', 'hotkeys|stop')} />,
    may(...SAMPLE_COMMANDS) && <PrefixMemoryCard key="prefixes" api={api} />,
    may('slowlog|get') && <SlowCommandsCard key="slow" api={api} />,
    may('scan', 'memory|usage') && <BigKeysCard key="big" search={session.bigKeys} />,
  ].filter(Boolean);
  return <>{cards.length > 0 ? cards : <p class="card empty">This user has no permission for any hot spots.</p>}</>;
}
