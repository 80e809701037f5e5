/** Shows how much of its limit each memory rule uses. The card is hidden if the server has no rules. */
import { LoadBar } from '../load-bar.tsx';
import type { InfoFields } from '../server-snapshot.ts';
import { shortBytes } from '../units.ts';

interface MemoryRule {
  readonly pattern: string;
  readonly policy: string;
  readonly used: number;
  /** A limit of 0 means that the rule only protects its keys. */
  readonly limit: number;
}

function rulesOf(info: InfoFields): MemoryRule[] {
  return info.texts('memory_rule_').map(([, text]) => {
    // The pattern comes last and can contain commas.
    const [, used, limit, policy, pattern] = /^used=(\d+),limit=(\d+),policy=([^,]*),pattern=(.*)$/.exec(text) ?? [];
    return { pattern, policy, used: Number(used), limit: Number(limit) };
  });
}

/** Takes the rules from the fields `memory_rule_…` of INFO. A rule without a limit gets no bar. */
export function MemoryRules({ info }: { info: InfoFields }) {
  const rules = rulesOf(info);
  if (rules.length === 0) return null;
  return (
    <section class="card" aria-labelledby="memory-rules">
      <header>
        <h2 id="memory-rules">Memory rules</h2>
      </header>
      <table>
        <thead>
          <tr>
            <th scope="col">Keys</th>
            <th scope="col">When full</th>
            <th scope="col">Used</th>
          </tr>
        </thead>
        <tbody>
          {rules.map(({ pattern, policy, used, limit }) => (
            <tr key={pattern}>
              <th scope="row" class="code">
                {pattern}
              </th>
              <td>{policy}</td>
              <td>
                {limit === 0 ? (
                  `${shortBytes(used)}, no limit`
                ) : (
                  <LoadBar share={used / limit} text={`${shortBytes(used)} of ${shortBytes(limit)}`} />
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
