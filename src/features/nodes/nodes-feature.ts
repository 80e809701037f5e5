/** A feature that only declares the settings shared by the multi-node features (Raft and cluster mode). */
import type { Feature } from '../../server/main/feature.ts';
import { NODES_SETTINGS } from './nodes-settings.ts';

export const NODES: Feature = { isOn: () => true, settings: NODES_SETTINGS, settingsTitle: 'Cluster' };
