import { type Bytes, shownName } from './byte-string.ts';
import { addressOf } from './view-route.ts';

/** Shows the name of a key as a link to its value. */
export function KeyLink({ db = 0, name, isCurrent = false }: { db?: number; name: Bytes; isCurrent?: boolean }) {
  const shown = shownName(name);
  return (
    <a
      class="key"
      href={addressOf({ view: 'keys', db, key: name })}
      title={shown}
      aria-current={isCurrent ? 'true' : undefined}
    >
      <bdi>{shown === '' ? <i class="quiet">empty name</i> : shown}</bdi>
    </a>
  );
}
