/**
 * What a feature declares for all threads, whether it is on or off. src/server/main/feature.ts adds what runs only if
 * it is on.
 */

import type { FeaturePort } from '../../config/listeners.ts';
import type { Setting } from '../../config/setting.ts';
import type { SettingsRules } from '../../config/settings-config.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { SettingName } from '../../config/settings-table.ts';
import type { DataType } from '../../storage/keyspace/data-type.ts';
import { CORE_HEALTH, type HealthCheck } from '../stats/health.ts';
import { CORE_SECTIONS, type InfoSection, type InfoWriter } from '../stats/info.ts';
import type { RedisModule } from '../stats/modules.ts';
import type { CommandSpec, SessionHandler } from './command-spec.ts';
import type { AddedHelp } from './help-reply.ts';
import type { MissingCommands } from './spec/unknown-commands.ts';

export interface FeatureDeclarations extends SettingsRules {
  /** These are always registered, because command ids must agree in all threads. */
  readonly commands?: readonly CommandSpec[];
  /** Further subcommands, by the name of their container. */
  readonly subcommands?: Readonly<Record<string, readonly CommandSpec[]>>;
  /** The lines about them in the container's HELP. */
  readonly help?: AddedHelp;
  /** Handlers that replace those of session commands while the feature is on, by command name. */
  readonly replacedCommands?: Readonly<Record<string, SessionHandler>>;
  /**
   * Commands of Redis that users may expect beside its own, and that are not built. They stay unknown, but their error
   * says why.
   */
  readonly missingCommands?: readonly MissingCommands[];
  /** New ACL categories, in lower case and without '@'. A command joins one by naming it in its `acl`. */
  readonly aclCategories?: readonly string[];
  readonly settings?: readonly Setting<SettingName>[];
  /** The heading of its settings in skein.conf. */
  readonly settingsTitle?: string;
  /** A TCP port with a protocol of its own. The acceptor opens it, and WorkerPart.ports gets its connections. */
  readonly port?: FeaturePort;
  /** The module of Redis whose commands it provides. */
  readonly module?: RedisModule;
  readonly types?: readonly DataType[];
  readonly info?: readonly FeatureSection[];
  /** Writers that replace those of INFO sections while the feature is on, by section name. */
  readonly replacedInfo?: Readonly<Record<string, InfoWriter>>;
  /** The conditions in which the server is not ready. They are checked only while the feature is on. */
  readonly health?: readonly HealthCheck[];
}

/** A section of INFO, which comes behind the section named `after`. */
export interface FeatureSection extends InfoSection {
  readonly after: string;
}

/** Returns `specs` with the commands, subcommands and replacements of the features. */
export function withFeatureCommands(
  specs: readonly CommandSpec[],
  features: readonly FeatureDeclarations[],
): CommandSpec[] {
  const declared = [...specs, ...features.flatMap(commandsOf)];
  const all = new Map(declared.map((spec) => [spec.name, spec]));
  if (all.size < declared.length) throw new Error('two commands have the same name');
  for (const feature of features) {
    for (const [name, added] of Object.entries(feature.subcommands ?? {})) {
      const container = all.get(name);
      if (container?.subcommands === undefined) throw new Error(`${name} has no subcommands`);
      all.set(name, { ...container, subcommands: [...container.subcommands, ...added] });
    }
    for (const [name, replacement] of Object.entries(feature.replacedCommands ?? {})) {
      const spec = all.get(name);
      // The command may belong to a feature that the list lacks.
      if (spec === undefined) continue;
      const usual = spec.session;
      if (usual === undefined) throw new Error(`${name} is no session command`);
      const session: SessionHandler = (client, args, reply) =>
        (feature.isOn(client.server.settings) ? replacement : usual)(client, args, reply);
      all.set(name, { ...spec, session });
    }
  }
  return [...all.values()];
}

/**
 * Returns the commands of a feature with the name of its module. Subcommands that touch no data, such as HELP, name
 * none.
 */
function commandsOf({ commands = [], module }: FeatureDeclarations): readonly CommandSpec[] {
  if (module === undefined) return commands;
  const named = (spec: CommandSpec): CommandSpec => ({ ...spec, module: module.name });
  return commands.map((spec) => {
    const subcommands = spec.subcommands?.map((one) => (one.run === undefined ? one : named(one)));
    return named(subcommands === undefined ? spec : { ...spec, subcommands });
  });
}

/** Returns the sections of INFO for a server with these settings, in their order. */
export function infoSections(features: readonly FeatureDeclarations[], settings: SettingsStore): InfoSection[] {
  const sections = [...CORE_SECTIONS];
  for (const feature of features) {
    for (const section of feature.info ?? []) {
      const at = sections.findIndex(({ name }) => name === section.after);
      sections.splice(at < 0 ? sections.length : at + 1, 0, section);
    }
    if (!feature.isOn(settings)) continue;
    for (const [at, section] of sections.entries())
      sections[at] = { ...section, write: feature.replacedInfo?.[section.name] ?? section.write };
  }
  return sections;
}

/** Returns the health checks of a server with these settings. */
export function healthChecks(features: readonly FeatureDeclarations[], settings: SettingsStore): HealthCheck[] {
  return [...CORE_HEALTH, ...features.flatMap((feature) => (feature.isOn(settings) && feature.health) || [])];
}

/** Returns a handler that answers with `error`, for a command that a feature excludes. */
export function failingWith(error: string): SessionHandler {
  return (_session, _args, reply) => reply.error(error);
}
