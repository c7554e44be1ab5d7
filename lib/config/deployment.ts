/** Finds the name that a hosting platform has given to the deployment of this process. docs/hosts.md has the sources. */

const VARIABLES = ['RAILWAY_DEPLOYMENT_ID', 'FLY_IMAGE_REF', 'RENDER_GIT_COMMIT', 'HEROKU_RELEASE_VERSION'];

/** Returns '' on other hosts. */
export function deploymentOfHost(environment: Readonly<Record<string, string | undefined>>): string {
  return VARIABLES.map((name) => environment[name]).find(Boolean) ?? '';
}
