/**
 * What a feature declares in all threads, whether or not it is enabled. src/server/main/feature.ts adds the parts that
 * run only when the feature is enabled.
 */

import type { FeaturePort } from '../../config/listeners.ts';
import type { Setting } from '../../config/setting.ts';
import type { SettingsRules } from '../../config/settings-config.ts';
import type { SettingsStore } from '../../config/settings-store.ts';
import type { SettingName } from '../../config/settings-table.ts';
import type { DataType } from '../../storage/keyspace/data-type.ts';
import { CORE_HEALTH, type HealthCheck } from '../stats/health.ts';
import { CORE_SECTIONS, type InfoSection, type InfoWriter } from '../stats/info.ts';
import type { FieldDescriptions } from '../stats/info-fields.ts';
import type { RedisModule } from '../stats/modules.ts';
import type { CommandSpec, SessionHandler } from './command-spec.ts';
import type { AddedHelp } from './help-reply.ts';
import type { MissingCommands } from './spec/unknown-commands.ts';

export interface FeatureDeclarations extends SettingsRules {
  /**
   * The feature's commands. They are registered even if the feature is disabled, because command ids must be the same
   * in all threads.
   */
  readonly commands?: readonly CommandSpec[];
  /** Subcommands to add to existing container commands, keyed by the container's name. */
  readonly subcommands?: Readonly<Record<string, readonly CommandSpec[]>>;
  /** The lines that describe `subcommands` in the container's HELP reply. */
  readonly help?: AddedHelp;
  /** Handlers that replace those of session commands while the feature is on, by command name. */
  readonly replacedCommands?: Readonly<Record<string, SessionHandler>>;
  /** Functions that adapt the specs of data commands to the feature's type of values, by command name. */
  readonly extendedCommands?: Readonly<Record<string, (spec: CommandSpec) => CommandSpec>>;
  /**
   * Related Redis commands that users may expect but that the feature does not implement. They remain unknown commands,
   * but the error reply explains why.
   */
  readonly missingCommands?: readonly MissingCommands[];
  /** New ACL categories, in lower case and without '@'. A command joins one by naming it in its `acl`. */
  readonly aclCategories?: readonly string[];
  readonly settings?: readonly Setting<SettingName>[];
  /** The heading of its settings in skein.conf. */
  readonly settingsTitle?: string;
  /** A TCP port with its own protocol. The acceptor opens it and passes its connections to WorkerPart.ports. */
  readonly port?: FeaturePort;
  /** The Redis module whose commands the feature provides. */
  readonly module?: RedisModule;
  readonly types?: readonly DataType[];
  readonly info?: readonly FeatureSection[];
  /** Writers that replace those of INFO sections while the feature is on, by section name. */
  readonly replacedInfo?: Readonly<Record<string, InfoWriter>>;
  /** Checks for conditions in which the server is not ready. They run only while the feature is enabled. */
  readonly health?: readonly HealthCheck[];
}

/** An INFO section that is inserted after the section named `after`. */
export interface FeatureSection extends InfoSection {
  readonly after: string;
  /** Describes the fields that Redis lacks. */
  readonly descriptions?: FieldDescriptions;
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
    for (const [name, extend] of Object.entries(feature.extendedCommands ?? {})) all.set(name, extend(all.get(name)!));
    for (const [name, replacement] of Object.entries(feature.replacedCommands ?? {})) {
      const spec = all.get(name);
      // The command may belong to a feature that is not part of this build.
      if (spec === undefined) continue;
      const usual = spec.session;
      if (usual === undefined) throw new Error(`${name} is not a session command`);
      const session: SessionHandler = (client, args, reply) =>
        (feature.isOn(client.server.settings) ? replacement : usual)(client, args, reply);
      all.set(name, { ...spec, session });
    }
  }
  return [...all.values()];
}

/**
 * Returns a feature's commands, tagged with the name of its Redis module. Subcommands without a data handler, such as
 * HELP, are not tagged.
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

/** Returns a handler that always replies with `error`, for a command that a feature disables. */
export function failingWith(error: string): SessionHandler {
  return (_session, _args, reply) => reply.error(error);
}
