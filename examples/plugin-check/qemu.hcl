# SPDX-License-Identifier: Apache-2.0
# What `drover plugin check -config` needs to try the qemu driver. The three files of the guest are made by
#   python3 tests/support/driver_guest.py /srv/images
plugin {
  image_paths = ["/srv/images"]
}

# Boots Linux; says "ready" when its guest agent is there to run commands.
task "running" {
  config {
    kernel      = "/srv/images/vmlinuz"
    initrd      = "/srv/images/initrd"
    append      = "console=ttyS0 quiet no_timer_check panic=-1 drover.run=cWVtdS1nYSAtbSB2aXJ0aW8tc2VyaWFsIC1wIC9kZXYvdmlydGlvLXBvcnRzL29yZy5xZW11Lmd1ZXN0X2FnZW50LjAgJiBlY2hvIHJlYWR5OyB3aGlsZSA6OyBkbyBzbGVlcCAxOyBkb25l"
    guest_agent = true
  }

  stdout = "ready"
}

# A boot sector that says "disk up" and makes qemu exit.
task "ending" {
  config {
    image_path = "/srv/images/disk.img"
    args       = ["-device", "isa-debug-exit,iobase=0xf4,iosize=0x04"]
  }

  exit_code = 11
  stdout    = "disk up"
}

# A guest agent gives the output at the end and has no terminal.
exec {
  command   = ["/bin/sh", "-c", "echo drover-check; exit 3"]
  exit_code = 3
  stdout    = "drover-check"
}
