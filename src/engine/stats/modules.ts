/**
 * The Redis modules whose commands are provided by features. Clients detect them through MODULE LIST, HELLO and INFO.
 */

import { addModuleLines, type ModuleLines } from '../../config/module-lines.ts';
import type { ReplyWriter } from '../../resp/reply-writer.ts';
import type { InfoFields } from './info-fields.ts';
import type { InfoSource } from './info-source.ts';

export interface RedisModule extends ModuleLines {
  readonly name: string;
  /** The module version whose commands are implemented: 20800 means 2.8.0. */
  readonly version: number;
  /**
   * True if the module's commands are rejected when keys are split across nodes by slot. The module is then not listed.
   */
  readonly needsAllKeys?: boolean;
}

const modules: RedisModule[] = [];
export const MODULES: readonly RedisModule[] = modules;

/** Registers a module for this thread. This does not register the module's commands. */
export function addModule(module: RedisModule): void {
  modules.push(module);
  addModuleLines(module);
}

function shownModules({ placement }: InfoSource): RedisModule[] {
  return modules.filter(({ needsAllKeys }) => !(needsAllKeys && placement?.splitsBySlot));
}

/** Writes the module list of MODULE LIST and HELLO. The path is empty, as it is for the modules built into Redis 8. */
export function replyModules(source: InfoSource, reply: ReplyWriter): void {
  const shown = shownModules(source);
  reply.array(shown.length);
  for (const { name, version } of shown) {
    reply.map(4);
    for (const text of ['name', name, 'ver']) reply.bulkText(text);
    reply.integer(version);
    for (const text of ['path', '', 'args']) reply.bulkText(text);
    reply.emptyArray();
  }
}

/** Adds the section `modules` of INFO: one field `module` for each module that is shown. */
export function modulesSection(source: InfoSource, fields: InfoFields): void {
  for (const { name, version } of shownModules(source))
    fields.add('module', `name=${name},ver=${version},api=1,filters=0,usedby=[],using=[],options=[]`);
}
