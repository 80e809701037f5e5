/**
 * Every local user can connect to a TCP port, so a server whose data is private elsewhere gets a random password. It
 * protects only the ports: clients that are vouched for by other means need none (`Session.vouchFor`).
 */
import { userLines } from '../config/settings-codec-security.ts';
import type { LoadedSettings } from '../config/settings-parser.ts';
import type { SettingName } from '../config/settings-table.ts';
import { DEFAULT_USER } from '../engine/acl/users.ts';
import { randomHex } from '../env/random.ts';

const PASSWORD_BYTES = 16;

/**
 * Returns a new password if the server has a directory or credentials for a master, unless the application has decided
 * how the default user authenticates, even if that is with no password. Otherwise returns null.
 */
export function generatePassword({ values, mentioned }: LoadedSettings): string | null {
  const isSet = (name: SettingName): boolean => (values.get(name) ?? '') !== '';
  const hasCertificate =
    values.get('tls-replication') === 1 && (isSet('tls-cert-file') || isSet('tls-client-cert-file'));
  const isPrivate = mentioned.has('dir') || isSet('masterauth') || hasCertificate;
  const definesDefaultUser = userLines(values.get('user') as string).some(([name]) => name === DEFAULT_USER);
  const isDecided = mentioned.has('requirepass') || isSet('requirepass') || isSet('aclfile') || definesDefaultUser;
  return isPrivate && !isDecided ? randomHex(PASSWORD_BYTES) : null;
}
