/** CONFIG. */
import {
  asksAcceptor,
  configGet,
  configSet,
  configSetError,
  hasNoEffect,
  isIgnoredName,
  isOnlyChecked,
  opensSockets,
  SET_SEPARATELY,
  settingsConflict,
} from '../../config/settings-config.ts';
import { settingByName } from '../../config/settings-table.ts';
import { DEFAULT_USER, passwordRules } from '../../engine/acl/users.ts';
import { ERR } from '../../engine/api/errors.ts';
import { usageConflict } from '../../engine/api/key-usage-setting.ts';
import type { SettingsChange } from '../../engine/api/session/deferred-settings.ts';
import { isLocal } from '../../engine/api/session/local-client.ts';
import type { ServerContext, Session } from '../../engine/api/session/session.ts';
import { NOT_IN_TRANSACTION } from '../../engine/api/session/user-keeper.ts';
import { COUNTER_NAMES, KEPT_COUNTERS } from '../../engine/stats/server-counters.ts';
import type { Args } from '../../resp/args.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import { unknownShardError } from '../../storage/journal/journal-policies.ts';
import { globMatch } from '../../storage/keyspace/patterns/glob.ts';

export function configGetCommand(session: Session, args: Args, reply: ReplyWriter): void {
  const patterns: string[] = [];
  for (let i = 2; i < args.count; i++) patterns.push(args.text(i));
  const found = configGet(session.server.settings, patterns, globMatch);
  reply.map(found.length);
  for (const [name, value] of found) {
    reply.bulkText(name);
    reply.bulkText(value);
  }
}

export function configSetCommand(session: Session, args: Args, reply: ReplyWriter): void {
  if (args.count % 2 !== 0) return reply.error(ERR.SYNTAX);
  const pairs: [string, string][] = [];
  for (let i = 2; i < args.count; i += 2) pairs.push([args.text(i), args.text(i + 1)]);
  setSettings(session, pairs, reply);
}

/** Applies name-value pairs as CONFIG SET does, all or none, and replies. The reply may be deferred to the acceptor. */
export function setSettings(session: Session, pairs: readonly [string, string][], reply: ReplyWriter): void {
  const { settings, control, users, loading, asyncLoading, userKeeper } = session.server;
  const given = pairs.map(([name]) => name.toLowerCase());
  const keeper = given.includes('requirepass') ? userKeeper : undefined;
  if (keeper !== undefined && session.isExecuting) return reply.error(NOT_IN_TRANSACTION);
  // Reject this combination: both `requirepass` and the other setting would defer the reply, and a command can wait for
  // only one asynchronous result.
  if (keeper !== undefined && given.some(asksAcceptor))
    return reply.error(configSetError('requirepass', SET_SEPARATELY));
  // Only the last value takes effect, so turning the AOF off and on again would not move it to the new directory.
  if (given.includes('dir') && session.deferredSettings?.has('appendonly'))
    return reply.error(configSetError('dir', 'the change of appendonly takes effect only after EXEC'));
  const logNoEffect = (name: string) =>
    control.log(`CONFIG SET ${name} is accepted, but has no effect in this version`);
  let isAnsweredLater = false;
  const steps: SettingsChange['steps'][number][] = [];
  let lastStep: SettingsChange['lastStep'];
  let undoAll: (() => void) | undefined;
  const error = configSet(settings, pairs, {
    localClient: isLocal(session),
    loading: loading || asyncLoading,
    directory: (base, path) => control.directory(base, path),
    apply: (names, undo) => {
      undoAll ??= undo;
      if (keeper !== undefined && names.includes('requirepass')) return null;
      // Check for conflicts here rather than when the settings take effect, so that the later commands of a transaction
      // do not see a conflicting value.
      const conflict = findConflict(session.server);
      if (conflict !== null) return conflict;
      const historyError = names.includes('history-rule')
        ? users.protectHistories(settings.text('history-rule'))
        : null;
      if (historyError !== null) return historyError.message;
      names.filter(hasNoEffect).forEach(logNoEffect);
      const applied = names.filter((name) => !opensSockets(name));
      if (!session.isExecuting || names.every(isOnlyChecked)) return control.settingsChanged(applied);
      for (const name of applied) steps.push({ name, undo });
      return null;
    },
    askAcceptor: (step) => {
      isAnsweredLater = !session.isExecuting;
      lastStep = step;
      if (!isAnsweredLater) return;
      step.handOver();
      control.ask(session, step.request, step.undo);
    },
    areFilesChanging: () => areFilesChanging(session.server),
    warn: (text) => control.logAt('warning', text),
  });
  if (error !== null) return reply.error(error);
  given.filter(isIgnoredName).forEach(logNoEffect);
  if (session.isExecuting) {
    const names = given.map((name) => settingByName(name)?.name ?? name);
    session.deferSettings({ names, steps, ...(lastStep && { lastStep }) });
  }
  if (keeper !== undefined) {
    // Pass the password to the feature that manages the users even if the local value is unchanged: another server may
    // have changed the password in the meantime.
    const rules = passwordRules(pairs[given.indexOf('requirepass')][1]);
    keeper.change(session, { kind: 'set', name: DEFAULT_USER, rules }, undoAll);
  } else if (!isAnsweredLater) reply.ok();
}

function areFilesChanging({ settings, journals, durabilityRules }: ServerContext): boolean {
  const isOn = journals.some((journal) => journal.isRecoverable);
  return settings.flag('appendonly') !== isOn || settings.text('durability-rule') !== durabilityRules();
}

/** Returns an error message if the current settings conflict with each other or with the data set, otherwise null. */
function findConflict({ settings, shards }: ServerContext): string | null {
  return (
    settingsConflict(settings) ??
    usageConflict(settings) ??
    unknownShardError(settings.text('shard-appendfsync'), shards)
  );
}

export function configResetstat(session: Session, _args: Args, reply: ReplyWriter): void {
  const { counters, samples, commandStats, errorStats, slotLoads, latencyHistograms } = session.server;
  for (const name of COUNTER_NAMES) if (!KEPT_COUNTERS.includes(name)) counters.reset(name);
  samples.resetRates();
  samples.marks.reset();
  commandStats.reset();
  errorStats.reset();
  slotLoads.reset();
  latencyHistograms.reset();
  session.server.diskWaits.reset();
  reply.ok();
}

export function configRewrite(session: Session, _args: Args, reply: ReplyWriter): void {
  if (session.server.configFile === '') return reply.error('ERR The server is running without a config file');
  const error = session.server.control.rewriteConfig();
  if (error !== null) return reply.error(error);
  if (session.server.settings.text('aclfile') === '') session.server.userKeeper?.recordSaved();
  reply.ok();
}

export const CONFIG_HELP = [
  'GET <pattern> [<pattern> ...]',
  '    Return the settings that match the patterns, with their values.',
  'RESETSTAT',
  '    Reset the statistics reported by INFO.',
  'REWRITE',
  '    Write the current settings to the configuration file.',
  'SET <directive> <value> [<directive> <value> ...]',
  '    Change settings atomically.',
];
