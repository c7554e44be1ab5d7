/** Loaded before the app. Every name stands for the running instances, as a service's name does, so no name server is asked. */
import dns from 'node:dns/promises';
import { readdir } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';

Object.assign(dns, {
  lookup: async () => (await readdir(process.env['ADDRESSES_FOLDER']!)).map((address) => ({ address, family: 4 })),
});
syncBuiltinESMExports();

// An instance must not outlive the platform, and the channel to the platform must not keep it running.
process.once('disconnect', () => process.exit(1));
process.channel!.unref();
