/** The entry point `skein-server/keyv`. */
export { KeyvSkein, KeyvSkein as default } from '../adapters/keyv-store.ts';
