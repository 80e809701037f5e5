/** The Hot spots view: the top keys by CPU time, traffic and memory, and the slow log. */

import type { Session } from '../login-session.ts';
import { BigKeysCard } from './big-keys-card.tsx';
import { HotKeysCard } from './hot-keys-card.tsx';
import { SlowCommandsCard } from './slow-commands-card.tsx';

/** Shows three cards. The search for big keys belongs to the session, so it continues while other views are shown. */
export function HotSpots({ session }: { session: Session }) {
  return (
    <>
      <HotKeysCard api={session.api} />
      <SlowCommandsCard api={session.api} />
      <BigKeysCard search={session.bigKeys} />
    </>
  );
}
