name: Bug report
description: halod does not do what the manual says.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: To report a vulnerability, follow SECURITY.md instead. Remove secrets and tokens from everything that you paste.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: How can it be reproduced?
      description: A small program is best. For a failure in the simulator, give the command with its seed, and the commit.
    validations:
      required: true
  - type: input
    id: versions
    attributes:
      label: Versions
      description: Of halod (`npx halod --version`), of Node or the browser, and of the operating system.
    validations:
      required: true
  - type: textarea
    id: setup
    attributes:
      label: Setup
      description: How many nodes run, with which options? Are they embedded in an app? Is there a proxy in front of them?
  - type: textarea
    id: logs
    attributes:
      label: Logs
      description: The log of the nodes, and the output of `halod status`. If a user misses messages, add `halod why USER CHANNEL`.
      render: text
