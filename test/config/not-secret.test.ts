import { generateKeyPairSync } from 'node:crypto';
import test from 'ava';
import { completeOptions } from '../../lib/config/complete.js';

test('no option takes a public key, or a file with well-known lines, as a secret', (t) => {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  const publicPem = publicKey.export({ type: 'spki', format: 'pem' }) as string;
  const privatePem = privateKey.export({ type: 'pkcs8', format: 'pem' }) as string;
  const texts = [
    publicPem,
    privatePem,
    publicPem.replaceAll('\n', '\\n'),
    JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] }),
    'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5',
    '$ANSIBLE_VAULT;1.1;AES256\n6231336539666234',
    '<?xml version="1.0"?>\n<Error>AccessDenied</Error>',
  ];
  for (const option of ['tokenSecret', 'apiKey', 'clusterSecret', 'eventsSecret']) {
    for (const text of texts) t.throws(() => completeOptions({ [option]: text }), { message: /not a secret/ }, text);
    t.notThrows(() => completeOptions({ [option]: privatePem.replaceAll('\n', '') }));
  }
});
