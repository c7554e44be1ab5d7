/** Repairs the names of variables that `node --env-file` has misread, so that a secret is not lost with its name. */

export type Environment = Readonly<Record<string, string | undefined>>;

/** Node keeps a byte order mark in the first name. `ï»¿` is the mark after a tool has read it as Latin-1. */
const MISREAD_NAME = /^(?:\s|ï»¿)*(?:export\s+)?(HALOD_.*)$/;

/** A variable with a correct name wins, as the real environment wins over an env file. */
export function withRepairedNames(environment: Environment): Environment {
  const repaired = { ...environment };
  for (const [name, value] of Object.entries(environment)) {
    const meant = MISREAD_NAME.exec(name)?.[1];
    if (meant !== undefined) repaired[meant] ??= value;
  }
  return repaired;
}
