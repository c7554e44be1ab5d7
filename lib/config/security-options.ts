/** Options that decide who may do what. */
import { duration, flag, KiB, option, SECOND, secrets, text, YEAR } from './kinds.js';

export const SECURITY_OPTIONS = [
  option('clusterSecret', {
    placeholder: 'S',
    kind: secrets,
    default: [],
    help: 'other nodes must prove that they know this secret; repeatable, to replace it without downtime',
  }),
  option('apiKey', {
    placeholder: 'K',
    kind: secrets,
    default: [],
    help: 'apps must send this key as Authorization: Bearer K; repeatable',
  }),
  option('tokenSecret', {
    placeholder: 'S',
    kind: secrets,
    default: [],
    help: 'clients must send a JWT signed with this secret (HS256); repeatable',
  }),
  option('tokenJwks', {
    placeholder: 'SOURCE',
    kind: text(4 * KiB),
    default: '',
    help: 'clients must send a JWT signed with a key of this JSON Web Key Set; a URL or a file',
  }),
  option('tokenAudience', {
    placeholder: 'NAME',
    kind: { type: 'list', itemsMax: 16 },
    default: [],
    help: 'tokens must name this audience in aud or, without aud, in azp or client_id; * accepts any; required with --token-jwks; repeatable',
  }),
  option('tokenIssuer', {
    placeholder: 'NAME',
    kind: text(2 * KiB),
    default: '',
    help: 'tokens must name this issuer (iss); required with --token-jwks',
  }),
  option('tokenLifetimeMs', {
    kind: duration(60 * SECOND, YEAR),
    default: YEAR,
    help: 'tokens that are valid for longer are refused; at the maximum, 365d, they are accepted for that long',
  }),
  option('tokenRequireChannels', {
    kind: flag,
    default: false,
    help: 'refuse tokens that have no "channels" claim; otherwise those signed with --token-secret allow all shared channels',
  }),
  option('authUrl', {
    placeholder: 'URL',
    kind: text(2 * KiB),
    default: '',
    help: 'ask the app at this address who a client is, by its cookies, and what it may read and publish',
  }),
  option('publishUrl', {
    placeholder: 'URL',
    kind: text(2 * KiB),
    default: '',
    help: 'post each message of a client to this address before it is stored; the app passes, changes or refuses it',
  }),
  option('tlsCert', {
    placeholder: 'FILE',
    kind: text(4 * KiB),
    default: '',
    help: 'serve https and wss with this certificate (PEM, with its chain); reloaded when the file changes',
  }),
  option('tlsKey', {
    placeholder: 'FILE',
    kind: text(4 * KiB),
    default: '',
    help: 'the private key of the certificate (PEM)',
  }),
  option('tlsCa', {
    placeholder: 'FILE',
    kind: text(4 * KiB),
    default: '',
    help: 'certificates of other nodes must be signed by this authority (PEM); default: any that the system trusts',
  }),
  option('mutualTls', {
    kind: flag,
    default: false,
    help: 'other nodes must show a certificate signed by --tls-ca',
  }),
  option('keyFile', {
    placeholder: 'FILE',
    kind: text(4 * KiB),
    default: '',
    help: "file for the node's private key, created at the first start; default: a file in --data; without --data, a new key at each start",
  }),
  option('origins', {
    name: 'origin',
    placeholder: 'ORIGIN',
    kind: { type: 'list', itemsMax: 64 },
    default: [],
    help: 'only pages of this origin may use the node, such as https://*.example.com; repeatable',
  }),
  option('insecure', {
    kind: flag,
    default: false,
    help: 'start without a cluster secret, an API key or token settings even if other machines can reach the node',
  }),
];
