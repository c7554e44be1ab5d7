# test/surroundings/oldest is left out, because it pins the lowest versions that halod supports.
version: 2
updates:
  - package-ecosystem: npm
    directories: [/, /.ci, /docs/site, /test/surroundings/guest, /test/surroundings/logins, /test/surroundings/runtimes]
    schedule:
      interval: weekly
    cooldown:
      default-days: 7
    # The lower end of each range is a promise to users, so it rises only when it has to.
    versioning-strategy: increase-if-necessary
    commit-message:
      prefix: '[deps] '
    groups:
      tools:
        dependency-type: development
        update-types: [minor, patch]
    ignore:
      # Tests and TypeDoc use the compiler API of version 6.
      - { dependency-name: typescript, update-types: ['version-update:semver-major'] }

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: '[deps] '
    groups:
      actions:
        patterns: ['*']
