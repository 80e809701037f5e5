/** Finds the database of a key that is known only by its name, as the keys of HOTKEYS are. */
import { useEffect } from 'preact/hooks';
import { type Bytes, shownName } from '../byte-string.ts';
import { useLoaded } from '../loaded-answer.ts';
import type { PermittedApi } from '../permitted-api.ts';
import { Refusal } from '../refusal.tsx';
import { addressOf } from '../view-route.ts';

async function databasesWith(api: PermittedApi, name: Bytes): Promise<number[]> {
  const found: number[] = [];
  for (const db of (await api.databases()).keys()) {
    const [isPermitted] = await api.mayRun([[['TYPE', name]]], db);
    if (isPermitted && (await api.run(['TYPE', name], db)) !== 'none') found.push(db);
  }
  return found;
}

/** Opens the key if at most one database has it. Otherwise the user chooses. */
export function KeyLocator({ api, name }: { api: PermittedApi; name: Bytes }) {
  const { value: found, error } = useLoaded(() => databasesWith(api, name), [api, name]);
  const addressIn = (db: number) => addressOf({ view: 'keys', db, key: name });
  useEffect(() => {
    if (found !== null && found.length <= 1) location.replace(addressIn(found[0] ?? 0));
  }, [found]);
  return (
    <section class="card key-details" aria-labelledby="key-name">
      <header>
        <h2 id="key-name">
          <bdi>{shownName(name) || 'Key with an empty name'}</bdi>
        </h2>
      </header>
      {error === null ? null : <Refusal error={error} />}
      {found === null || found.length <= 1 ? null : (
        <div class="buttons">
          Several databases have a key with this name:
          {found.map((db) => (
            <a key={db} href={addressIn(db)}>{`db ${db}`}</a>
          ))}
        </div>
      )}
    </section>
  );
}
