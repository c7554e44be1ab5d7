name: Feature request
description: Something is hard or impossible to build with halod.
labels: [enhancement]
body:
  - type: textarea
    id: task
    attributes:
      label: What are you building, and what stands in the way?
    validations:
      required: true
  - type: textarea
    id: workaround
    attributes:
      label: How do you work around it today?
  - type: textarea
    id: proposal
    attributes:
      label: What code or command would you like to write?
