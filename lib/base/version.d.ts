/** The version in package.json. `scripts/generated.ts` writes this module. */
export declare const VERSION: string;
