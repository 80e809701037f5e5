/**
 * The features of this build and the command table derived from them. Each entry file passes a FeatureSet to the
 * server.
 */
import type { CommandTable } from './command.ts';
import type { FeatureDeclarations } from './feature-declarations.ts';

export interface FeatureSet<Feature extends FeatureDeclarations> {
  readonly features: readonly Feature[];
  /** Each thread has one table. A server with renamed commands (rename-command) has a copy. */
  readonly commands: CommandTable;
}
