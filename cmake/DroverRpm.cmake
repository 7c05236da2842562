# SPDX-License-Identifier: Apache-2.0
# The RPM's own settings, and the target `rpm`. DroverPackage.cmake has what it shares with the Debian package.
install(FILES ${units} DESTINATION lib/systemd/system COMPONENT rpm EXCLUDE_FROM_ALL)

set(CPACK_RPM_FILE_NAME RPM-DEFAULT)
set(CPACK_RPM_PACKAGE_ARCHITECTURE ${CMAKE_SYSTEM_PROCESSOR})
set(CPACK_RPM_PACKAGE_LICENSE Apache-2.0)
set(CPACK_RPM_PACKAGE_VENDOR drover)
set(CPACK_RPM_PACKAGE_GROUP Unspecified)
set(CPACK_RPM_PACKAGE_DESCRIPTION ${CPACK_PACKAGE_DESCRIPTION})
set(CPACK_PACKAGE_RELOCATABLE OFF)
set(CPACK_RPM_PACKAGE_SUGGESTS "e2fsprogs, skopeo")
set(CPACK_RPM_PACKAGE_AUTOREQPROV no)  # the bundled libraries must not satisfy other packages' dependencies
# rpmbuild must not rewrite the files. FIPS mode refuses MD5 digests; 8 is SHA-256.
set(CPACK_RPM_SPEC_MORE_DEFINE "%define __os_install_post %{nil}
%define _build_id_links none
%define _binary_filedigest_algorithm 8
%define _binary_payload w9.zstdio")
# These directories belong to other packages.
set(CPACK_RPM_EXCLUDE_FROM_AUTO_FILELIST_ADDITION
  /usr/lib/sysctl.d /usr/lib/systemd /usr/lib/systemd/system /usr/libexec /usr/share/bash-completion
  /usr/share/bash-completion/completions /usr/share/man /usr/share/man/man1)

# The script after an installation is Debian's. RPM passes the number of installed versions, where dpkg passes the old one.
# The script before a removal leaves the file rpm-removed.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${packaging}/debian/postinst)
file(READ ${packaging}/debian/postinst postinst)
string(REPLACE "%" "%%" postinst "${postinst}")
set(CPACK_RPM_POST_INSTALL_SCRIPT_FILE ${CMAKE_BINARY_DIR}/rpm-post)
file(WRITE ${CPACK_RPM_POST_INSTALL_SCRIPT_FILE}
  "if rm /var/lib/drover/rpm-removed 2>/dev/null || [ \"$1\" != 1 ]; then set -- configure previous; else set -- configure; fi
${postinst}")
set(CPACK_RPM_PRE_UNINSTALL_SCRIPT_FILE ${packaging}/rpm/preun)

add_custom_target(rpm COMMAND ${CMAKE_CPACK_COMMAND} -G RPM VERBATIM)
add_dependencies(rpm drover_product)
